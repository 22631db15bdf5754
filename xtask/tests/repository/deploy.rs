//! The manifests and the chart say the same.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

fn project() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn text(file: &str) -> String {
    let path = project().join(file);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Every line of the rules of a file of roles, without its indentation.
fn rules(file: &str) -> Vec<String> {
    let is_rule = |line: &&str| {
        ["- apiGroups:", "resources:", "resourceNames:", "verbs:"].iter().any(|key| line.starts_with(key))
    };
    text(file).lines().map(str::trim).filter(is_rule).map(str::to_owned).collect()
}

/// As far as can be seen without Helm.
#[test]
fn the_chart_gives_the_rights_of_the_manifest_and_no_more() {
    let plain = rules("deploy/rbac.yaml");
    assert!(plain.len() > 20, "{plain:?}");
    let chart = rules("deploy/helm/ostler/templates/rbac.yaml");
    // The chart has these names from its values.
    let names = [
        ("{{ $leases }}", "[ostler]"),
        ("{{ .Release.Name }}", "ostler"),
        (r#" {{ include "ostler.records" . }}"#, ""),
    ];
    let named = |line: &String| names.iter().fold(line.clone(), |line, (from, to)| line.replace(from, to));
    let chart: Vec<_> = chart.iter().map(named).collect();
    assert_eq!(plain, chart);
}

/// Objects by kind and name.
type Objects = BTreeMap<String, Value>;

fn objects(yaml: &str) -> Objects {
    let documents = yaml.split("\n---\n").map(|text| serde_saphyr::from_str::<Value>(text).expect("YAML"));
    let named = documents.filter(|object| !object.is_null()).map(|object| {
        let at = |pointer: &str| object.pointer(pointer).and_then(Value::as_str).unwrap_or("").to_owned();
        (format!("{} {}/{}", at("/kind"), at("/metadata/namespace"), at("/metadata/name")), object)
    });
    named.collect()
}

struct Helm {
    chart: PathBuf,
}

impl Helm {
    fn new() -> Self {
        Self { chart: project().join("deploy/helm/ostler") }
    }

    fn run(&self, arguments: &[&str], values: Option<&str>) -> Result<String, String> {
        let folder = tempfile::TempDir::new().expect("a folder");
        let file = folder.path().join("values.yaml");
        std::fs::write(&file, values.unwrap_or("{}")).expect("a file");
        let mut command = Command::new(ostler_testkit::helm());
        command.args(arguments).arg(&self.chart).arg("--values").arg(&file);
        // Nothing of whoever runs this: neither settings nor a cluster.
        command.env_clear().env("HOME", folder.path());
        let done = command.output().expect("Helm runs");
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        if done.status.success() { Ok(String::from_utf8(done.stdout).expect("text")) } else { Err(said) }
    }

    /// What the chart makes of these values.
    fn renders(&self, namespace: &str, values: Option<&str>) -> Objects {
        let rendered = self.run(&["template", "ostler", "--namespace", namespace], values);
        objects(&rendered.unwrap_or_else(|said| panic!("{said}")))
    }
}

fn configuration(objects: &Objects, at: &str) -> Value {
    serde_saphyr::from_str(objects[at]["data"]["ostler.yaml"].as_str().expect("a text")).expect("YAML")
}

/// GKE creates no pod of a system priority class without one. The chart is compared with the manifest below.
#[test]
fn a_quota_covers_the_priority_class() {
    let objects = objects(&text("deploy/ostler.yaml"));
    let class = &objects["Deployment ostler/ostler"]["spec"]["template"]["spec"]["priorityClassName"];
    let scope = json!({"scopeName": "PriorityClass", "operator": "In", "values": [class]});
    assert_eq!(
        objects["ResourceQuota ostler/ostler"]["spec"]["scopeSelector"]["matchExpressions"],
        json!([scope])
    );
}

#[test]
fn the_chart_makes_the_objects_of_the_manifests() {
    let helm = Helm::new();
    let mut plain = objects(&text("deploy/rbac.yaml"));
    plain.extend(objects(&text("deploy/ostler.yaml")));
    let mut chart = helm.renders("ostler", None);
    // A person creates it for the manifests.
    let token = chart.remove("Secret ostler/ostler-api").expect("a Secret");
    assert!(token["data"]["token"].as_str().is_some_and(|token| token.len() > 40), "{token}");

    let config = "ConfigMap ostler/ostler";
    let mut ours = configuration(&plain, config);
    ours["workloads"]["cluster"]["namespace"] = json!("ostler");
    assert_eq!(configuration(&chart, config), ours, "the namespace is said");
    plain.remove(config);
    chart.remove(config);

    // Helm makes namespaces itself, and marks what belongs to a release.
    assert!(plain.remove("Namespace /ostler").is_some());
    let deployment = chart.get_mut("Deployment ostler/ostler").expect("a Deployment");
    for labels in [
        "/metadata/labels",
        "/spec/selector/matchLabels",
        "/spec/template/metadata/labels",
        "/spec/template/spec/topologySpreadConstraints/0/labelSelector/matchLabels",
        "/spec/template/spec/topologySpreadConstraints/1/labelSelector/matchLabels",
    ] {
        leaves_out_the_release(deployment, labels);
    }
    let annotations =
        deployment["spec"]["template"]["metadata"]["annotations"].as_object_mut().expect("some");
    assert!(annotations.remove("checksum/config").is_some());

    let service = chart.get_mut("Service ostler/ostler").expect("a Service");
    for labels in ["/metadata/labels", "/spec/selector"] {
        leaves_out_the_release(service, labels);
    }

    let budget = chart.get_mut("PodDisruptionBudget ostler/ostler").expect("a budget");
    leaves_out_the_release(budget, "/spec/selector/matchLabels");

    for (at, object) in &chart {
        assert_eq!(plain.remove(at).as_ref(), Some(object), "{at}");
    }
    assert_eq!(plain, Objects::new(), "the chart leaves nothing out");
}

#[test]
fn permissions_to_change_workloads_follow_their_values() {
    let helm = Helm::new();
    let chart = helm.renders("ostler", Some("permissions: {surge: true, annotatePods: false}"));
    for (at, object) in objects(&text("deploy/surge.yaml")) {
        assert_eq!(chart.get(&at), Some(&object), "{at}");
    }
    let rules = chart["ClusterRole /ostler"]["rules"].as_array().expect("rules");
    assert!(!rules.iter().any(|rule| rule["resources"] == json!(["pods"])), "{rules:?}");
}

#[test]
fn the_chart_needs_kubernetes_1_31() {
    let render = |version| Helm::new().run(&["template", "ostler", "--kube-version", version], None);
    render("v1.31.0-eks-a737599").expect("it is accepted");
    assert!(render("v1.30.14").expect_err("it is refused").contains("requires kubeVersion"));
}

#[test]
fn a_lone_replica_is_never_evicted() {
    let helm = Helm::new();
    let chart = helm.renders("ostler", Some("replicas: 1"));
    let annotations = &chart["Deployment ostler/ostler"]["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations["ostler.dev/do-not-disrupt"], "true");
}

#[test]
fn replicas_avoid_the_nodes_that_only_ostler_can_replace() {
    let chart = Helm::new().renders("ostler", None);
    let pod = &chart["Deployment ostler/ostler"]["spec"]["template"]["spec"];
    assert_eq!(pod["tolerations"], json!([{"key": "CriticalAddonsOnly", "operator": "Exists"}]));

    // A cluster may have no other nodes, so nothing is required.
    let absent = ["karpenter.sh/nodepool", "ostler.dev/pool"]
        .map(|key| json!({"key": key, "operator": "DoesNotExist"}));
    let preferred = json!([{"weight": 100, "preference": {"matchExpressions": absent}}]);
    assert_eq!(
        pod["affinity"],
        json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}})
    );

    let spread = [0, 1].map(|n| &pod["topologySpreadConstraints"][n]["topologyKey"]);
    assert_eq!(spread, ["kubernetes.io/hostname", "topology.kubernetes.io/zone"]);
}

/// `helm upgrade --reuse-values` puts the old values in the place of the chart's own. The result must be that of an upgrade
/// which is given the old values as a file, and so has today's defaults for the rest.
#[test]
fn reused_values_get_the_defaults_that_they_lack() {
    let helm = Helm::new();
    let copy = tempfile::TempDir::new().expect("a folder");
    let reusing = Helm { chart: copy.path().join("ostler") };
    let copied = Command::new("cp").arg("-r").args([&helm.chart, &reusing.chart]).status();
    assert!(copied.expect("cp runs").success());
    // These turn on the templates that read the other values of their section.
    let more = "{api: {tokenSecret: mine}, permissions: {surge: true}, serviceMonitor: {enabled: true}, \
                alerts: {enabled: true}, dashboard: {enabled: true}}";

    for release in ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"] {
        let old = text(&format!("xtask/tests/chart-values/{release}.yaml"));
        std::fs::write(reusing.chart.join("values.yaml"), &old).expect("a file");
        let file = format!("--values={}", reusing.chart.join("values.yaml").display());
        // The first release ran one replica.
        let replicas = if release == "0.1.0" { "--set=replicas=1" } else { "--set=replicas=2" };

        for given in ["api: {tokenSecret: mine}", more] {
            let upgraded =
                helm.run(&["template", "ostler", "--namespace=ostler", &file, replicas], Some(given));
            let upgraded = objects(&upgraded.unwrap_or_else(|said| panic!("{said}")));
            assert_eq!(reusing.renders("ostler", Some(given)), upgraded, "{release} with {given}");
        }
    }
}

/// The chart can be installed twice, so its objects carry the name of their release.
fn leaves_out_the_release(object: &mut Value, labels: &str) {
    let labels = object.pointer_mut(labels).and_then(Value::as_object_mut).expect("labels");
    assert_eq!(labels.remove("app.kubernetes.io/instance"), Some(json!("ostler")));
}

const VALUES: &str = r#"
replicas: 3
api: {listen: "[::]:9000", tokenSecret: mine}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
alerts: {enabled: true}
dashboard: {enabled: true}
image: {repository: registry.example/ostler, tag: "1.2", pullSecrets: [{name: mine}]}
nodeSelector: {role: system}
tolerations: [{key: dedicated, operator: Exists}]
affinity: {nodeAffinity: {}}
volumes: [{name: tls, secret: {secretName: provider}}]
volumeMounts: [{name: tls, mountPath: /tls, readOnly: true}]
config: |
  workloads:
    a: {kind: kubernetes, lease: {name: first}, pools: {small: {provider: p, max: 1}}}
    b: {kind: kubernetes, namespace: elsewhere, pools: {large: {provider: p, max: 1}}}
    c: {kind: ray}
  providers: {p: {type: externalgrpc, address: "localhost:1"}}
"#;

#[test]
fn values_are_honoured() {
    let helm = Helm::new();
    let chart = helm.renders("mine", Some(VALUES));
    let config = configuration(&chart, "ConfigMap mine/ostler");
    let workloads = &config["workloads"];
    assert_eq!(workloads["a"]["namespace"], json!("mine"), "where its rights are");
    assert_eq!(workloads["b"]["namespace"], json!("elsewhere"));
    assert_eq!(workloads["c"], json!({"kind": "ray"}));
    assert_eq!(workloads.as_object().expect("a map").len(), 3, "nothing of the example is left");

    let pod = &chart["Deployment mine/ostler"]["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    assert_eq!(container["image"], json!("registry.example/ostler:1.2"));
    assert_eq!(pod["imagePullSecrets"], json!([{"name": "mine"}]));
    assert_eq!(pod["nodeSelector"], json!({"role": "system"}));
    assert_eq!(pod["tolerations"], json!([{"key": "dedicated", "operator": "Exists"}]));
    assert_eq!(pod["affinity"], json!({"nodeAffinity": {}}));
    assert_eq!(pod["volumes"][1], json!({"name": "api", "secret": {"secretName": "mine"}}));
    assert_eq!(pod["volumes"][2], json!({"name": "store", "emptyDir": {}}));
    assert_eq!(pod["volumes"][3], json!({"name": "tls", "secret": {"secretName": "provider"}}));
    assert_eq!(container["volumeMounts"][3], json!({"name": "tls", "mountPath": "/tls", "readOnly": true}));
    assert!(!chart.contains_key("PersistentVolumeClaim mine/ostler"));
    assert!(!chart.contains_key("Secret mine/ostler-api"), "there is one already");
    assert_eq!(
        config["api"],
        json!({"listen": "[::]:9000", "token_file": "/etc/ostler-api/token", "admin_token_file": "/run/ostler/admin-token"})
    );
    assert_eq!(container["ports"][0]["containerPort"], json!(9000));

    assert_eq!(chart["Deployment mine/ostler"]["spec"]["replicas"], json!(3));
    assert_eq!(chart["PodDisruptionBudget mine/ostler"]["spec"]["maxUnavailable"], json!(1));
    let monitor = &chart["ServiceMonitor mine/ostler"];
    assert_eq!(monitor["metadata"]["labels"], json!({"release": "prometheus"}));
    assert_eq!(monitor["spec"]["endpoints"][0]["authorization"]["credentials"]["name"], json!("mine"));
    assert!(chart["PrometheusRule mine/ostler"]["spec"]["groups"][0]["rules"].as_array().is_some());
    let dashboard = chart["ConfigMap mine/ostler-dashboard"]["data"]["ostler.json"].as_str().expect("a text");
    serde_json::from_str::<Value>(dashboard).expect("JSON");

    let names = chart["Role mine/ostler"]["rules"].as_array().expect("rules");
    let names: Vec<_> = names.iter().filter_map(|rule| rule.get("resourceNames")).collect();
    let records: Vec<_> = (0..8)
        .map(|n| format!("ostler-records-{n}"))
        .chain((0..5).map(|n| format!("ostler-archive-{n}")))
        .collect();
    let records = [vec!["ostler-records".to_owned()], records, vec!["ostler-provider-p".to_owned()]].concat();
    assert_eq!(
        names,
        [&json!(["ostler-status"]), &json!(records), &json!(["ostler-admin"]), &json!(["first", "ostler"])]
    );
    assert_eq!(chart["ClusterRoleBinding /ostler"]["subjects"][0]["namespace"], json!("mine"));

    let alone = helm.renders("mine", Some("{replicas: 1, config: 'workloads: {a: {kind: ray}}'}"));
    assert!(!alone["Role mine/ostler"].to_string().contains("leases"), "no right that is not used");
    let on_disk = helm.renders("mine", Some("{replicas: 1, persistence: {enabled: true}}"));
    assert!(on_disk.contains_key("PersistentVolumeClaim mine/ostler"));
    assert_eq!(configuration(&on_disk, "ConfigMap mine/ostler").get("store"), None);
    assert!(!on_disk["Role mine/ostler"].to_string().contains("-records"), "no right that is not used");
}

/// With `latest`, a kubelet would ask a public registry even for an image that has been loaded.
#[test]
fn manifests_run_the_loaded_image_of_this_version() {
    for file in ["deploy/ostler.yaml", "deploy/polars.yaml"] {
        let objects = objects(&text(file));
        let mut containers =
            objects.values().map(|object| &object["spec"]["template"]["spec"]["containers"][0]);
        let container = containers.find(|container| container["name"] == "ostler").expect("it runs Ostler");

        assert_eq!(container["image"], concat!("ostler:", env!("CARGO_PKG_VERSION")), "{file}");
        assert_eq!(container["imagePullPolicy"], "IfNotPresent", "{file}");
    }
}

#[test]
fn variables_and_a_cloud_identity_apply_in_every_mode() {
    let helm = Helm::new();
    let annotations = json!({"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/ostler"});
    let proxy =
        json!({"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "url"}}});

    for (mode, count) in [("shadow: false", 5), ("shadow: true", 4), ("record: true", 1)] {
        let values = format!("{mode}\nenv: [{proxy}]\nserviceAccount: {{annotations: {annotations}}}");
        let chart = helm.renders("mine", Some(&values));
        let container = &chart["Deployment mine/ostler"]["spec"]["template"]["spec"]["containers"][0];
        let variables = container["env"].as_array().expect("a list");

        assert_eq!((variables.len(), variables.last()), (count, Some(&proxy)), "{mode}");
        assert_eq!(chart["ServiceAccount mine/ostler"]["metadata"]["annotations"], annotations, "{mode}");
    }
}

/// Argo CD renders the chart without a cluster, and applies every difference.
#[test]
fn with_its_own_token_the_chart_always_renders_the_same() {
    let helm = Helm::new();
    assert_eq!(helm.renders("mine", Some(VALUES)), helm.renders("mine", Some(VALUES)));
}

/// A sync must not overwrite the token that Ostler has put there, and only operators may read it.
#[test]
fn the_admin_token_has_a_secret_that_the_chart_leaves_empty() {
    let helm = Helm::new();
    for values in [None, Some(VALUES)] {
        let chart = helm.renders("mine", values);
        let secret = &chart["Secret mine/ostler-admin"];
        assert_eq!((secret.get("data"), secret.get("stringData")), (None, None));
        assert!(chart["Role mine/ostler-operator"].to_string().contains("ostler-admin"));
        assert!(!chart["Role mine/ostler-reader"].to_string().contains("ostler-admin"));
    }

    let shadow = helm.renders("mine", Some("shadow: true"));
    assert!(shadow.values().all(|object| !object.to_string().contains("ostler-admin")));
}

#[test]
fn a_shadow_runs_alone() {
    let helm = Helm::new();
    let chart = helm.renders("mine", Some("shadow: true"));
    let deployment = &chart["Deployment mine/ostler"]["spec"];
    assert_eq!((&deployment["replicas"], &deployment["strategy"]["type"]), (&json!(1), &json!("Recreate")));
    let arguments = deployment["template"]["spec"]["containers"][0]["args"].as_array().expect("a list");
    assert_eq!(arguments.last(), Some(&json!("--shadow")));
    assert!(!chart.contains_key("PodDisruptionBudget mine/ostler"));
}

#[test]
fn a_recorder_may_only_read_and_keeps_its_recording_on_a_volume() {
    let helm = Helm::new();
    let chart =
        helm.renders("mine", Some("{record: true, permissions: {surge: true}, alerts: {enabled: true}}"));
    let kinds: Vec<&Value> = chart.values().map(|object| &object["kind"]).collect();
    assert_eq!(
        kinds,
        [
            "ClusterRole",
            "ClusterRole",
            "ClusterRoleBinding",
            "ClusterRoleBinding",
            "Deployment",
            "PersistentVolumeClaim",
            "ResourceQuota",
            "ServiceAccount"
        ]
    );

    let claim = &chart["PersistentVolumeClaim mine/ostler"];
    assert_eq!(claim["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");

    for role in chart.values().filter(|object| object["kind"] == "ClusterRole") {
        let rules = role["rules"].as_array().expect("a list");
        let mut verbs = rules.iter().flat_map(|rule| rule["verbs"].as_array().expect("a list"));
        assert!(verbs.all(|verb| ["get", "list", "watch"].iter().any(|read| verb == read)), "{role}");
    }

    let deployment = &chart["Deployment mine/ostler"]["spec"];
    let pod = &deployment["template"]["spec"];
    assert_eq!(deployment["replicas"], 1);
    assert_eq!(
        pod["containers"][0]["args"],
        json!(["record", "/var/lib/ostler/recording", "--log-format", "json"])
    );
    assert_eq!(
        pod["containers"][0]["volumeMounts"],
        json!([{ "name": "store", "mountPath": "/var/lib/ostler" }])
    );
    assert_eq!(
        pod["volumes"],
        json!([{ "name": "store", "persistentVolumeClaim": { "claimName": "ostler" } }])
    );
}

#[test]
fn a_configuration_that_makes_no_sense_is_refused() {
    let helm = Helm::new();
    for (values, why) in [
        ("config: 'a: ['", "config is no YAML"),
        ("config: 'a: 1'", "config names no workloads"),
        ("persistence: {enabled: true}", "only one replica can use the volume"),
        ("config: 'workloads: {a: {kind: ray}}'", "there is no standby"),
        ("replica: 2", "replica"),
        ("env: {HTTPS_PROXY: proxy}", "env"),
    ] {
        let said = helm.run(&["template", "ostler"], Some(values)).expect_err("it is refused");
        assert!(said.contains(why), "{said}");
    }
}

#[test]
fn helm_finds_nothing_to_say_against_the_chart() {
    let helm = Helm::new();
    for values in [None, Some(VALUES)] {
        helm.run(&["lint", "--strict"], values).unwrap_or_else(|said| panic!("{said}"));
    }
}

#[test]
fn alerts_and_dashboard_use_metrics_that_exist() {
    let documented = text("docs/reference/metrics.md");
    for file in ["alerts.yaml", "dashboard.json"] {
        let file = text(&format!("deploy/helm/ostler/monitoring/{file}"));
        let words = file.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let metrics: Vec<_> = words.filter(|word| word.starts_with("ostler_")).collect();
        assert!(metrics.len() > 8, "{metrics:?}");
        for metric in metrics {
            let metric = metric.trim_end_matches("_bucket");
            assert!(documented.contains(&format!("`{metric}`")), "{metric}");
        }
    }
}

#[test]
fn every_alert_has_advice() {
    let page = text("docs/reference/alerts.md");
    let alerts = text("deploy/helm/ostler/monitoring/alerts.yaml");
    for alert in alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(page.contains(&format!("`{alert}`")), "docs/reference/alerts.md does not name {alert}");
    }
}

#[test]
fn each_manual_starts_with_what_you_have_type_and_see() {
    for page in ["docs/guides/kubernetes.md", "docs/guides/ray.md", "docs/guides/polars.md"] {
        let text = text(page);
        let first = text.split("\n## ").nth(1).expect("a section");
        let places = ["**You have", "**You type", "**You see"].map(|words| first.find(words));
        assert!(places[0].is_some() && places.is_sorted(), "{page}: {places:?}");
    }
}

#[test]
fn one_value_follows_the_node_pools_with_their_permissions() {
    let helm = Helm::new();
    let chart = helm.renders("ostler", Some("followNodePools: true"));
    for (at, object) in
        objects(&text("deploy/karpenter.yaml").replace("ostler-karpenter", "ostler-nodepools"))
    {
        assert_eq!(chart.get(&at), Some(&object), "{at}");
    }
    assert!(chart["Role ostler/ostler"].to_string().contains("ostler-provider-karpenter"));

    let config = configuration(&chart, "ConfigMap ostler/ostler");
    let workload = json!({"kind": "kubernetes", "follow_node_pools": true, "namespace": "ostler", "lease": {"name": "ostler"}});
    assert_eq!((&config["workloads"], &config["providers"]), (&json!({"cluster": workload}), &Value::Null));

    let own = "{workloads: {prod: {max_nodes: 9}}, providers: {aws: {type: nodeclaims}}}";
    let chart = helm.renders("ostler", Some(&json!({"followNodePools": true, "config": own}).to_string()));
    let prod = &configuration(&chart, "ConfigMap ostler/ostler")["workloads"]["prod"];
    assert_eq!((&prod["max_nodes"], &prod["follow_node_pools"]), (&json!(9), &json!(true)));
    assert!(chart["Role ostler/ostler"].to_string().contains("ostler-provider-aws"));
}
