//! `ostler offerings`.

use crate::harness::TestEnv;
use expect_test::expect;

const POOL: &str = "
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 10
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m7i.large, g6.xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}
providers:
  cloud:
    type: kwok
    prices_file: prices.csv
    prices_url: http://127.0.0.1:1/metrics
    discounts: [{percent: 30, requirements: [{key: karpenter.k8s.aws/instance-family, operator: In, values: [m7i]}]}]
";

#[test]
fn each_price_has_its_source() {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("ostler.yaml"), POOL).expect("a file");
    std::fs::write(test_env.path().join("prices.csv"), "Type;Spot price\nm7i.large;0,04\n").expect("a file");
    test_env.check(
        "offerings ostler.yaml",
        expect![[r#"
        POOL     TYPE       CAPACITY   ZONE  CPU   GiB   GPU  PODS  PER HOUR  SOURCE             AGE
        general  m7i.large  spot       any   1.93  6.7   -    29    0.04      own                -
        general  m7i.large  on-demand  any   1.93  6.7   -    29    0.07056   built-in, 30% off  -
        general  g6.xlarge  spot       any   3.92  13.8  1    58    0.8048    as-on-demand       -
        general  g6.xlarge  on-demand  any   3.92  13.8  1    58    0.8048    built-in           -

        own: your own prices
        built-in: the on-demand prices of us-east-1 in July 2026, in US dollars
        as-on-demand: the on-demand price, because no spot price is known
        --- exit 0
    "#]],
    );
    let live =
        test_env.shown(&test_env.command("offerings ostler.yaml --live --json").output().expect("it runs"));
    assert!(live.contains(r#""source": "built-in""#) && live.contains("cannot refresh its prices"), "{live}");
}
