//! Price lists in the layouts in which they are downloaded. The rows of the samples are made up.

use ostler_catalogue::CapacityType::{OnDemand, Spot};
use ostler_catalogue::{CapacityType, Catalogue, CatalogueQuery, Excluded, Prices, Source};
use ostler_model::Quantity;

fn sample(name: &str) -> String {
    std::fs::read_to_string(format!("tests/exports/{name}")).expect("a sample")
}

fn catalogue(text: &str) -> Catalogue {
    let own = Prices::parse(text).expect("prices");
    assert!(own.warnings.is_empty(), "{:?}", own.warnings);
    Catalogue { own: own.into(), ..Catalogue::default() }
}

/// In thousandths.
fn price(catalogue: &Catalogue, name: &str, capacity: CapacityType, zone: &str) -> Option<u64> {
    let priced = catalogue.price(&catalogue.instance_type(name), capacity, zone);
    (priced.source == Source::Own).then_some(priced.price.0 / 1000)
}

#[test]
fn the_ordinary_linux_price_of_the_zone_counts() {
    let expected = [
        ("aws-price-list.csv", "m7i.large", OnDemand, "eu-central-1a", Some(125)),
        ("aws-price-list.csv", "m7i.large", OnDemand, "us-east-1a", None),
        ("aws-spot-history.json", "m7i.large", Spot, "eu-central-1a", Some(48)),
        ("aws-spot-history.json", "m7i.large", Spot, "eu-central-1b", Some(60)),
        ("vantage.csv", "t3.medium", Spot, "eu-central-1a", Some(17)),
        ("azure-retail.json", "Standard_D4s_v5", OnDemand, "northeurope-1", Some(220)),
        ("azure-retail.json", "Standard_D4s_v5", Spot, "northeurope", Some(41)),
        ("skypilot-aws.csv", "m7i.large", Spot, "eu-central-1b", Some(48)),
        ("skypilot-azure.csv", "Standard_D4s_v5", OnDemand, "eastus-2", Some(176)),
        ("skypilot-azure.csv", "Standard_D4s_v5", OnDemand, "eastus2", None),
    ];
    for (file, name, capacity, zone, right) in expected {
        assert_eq!(price(&catalogue(&sample(file)), name, capacity, zone), right, "{file} in {zone}");
    }

    let machine = catalogue(&sample("skypilot-gpu.csv")).instance_type("Standard_NC4as_T4_v3");
    assert_eq!(machine.capacity().get("nvidia.com/gpu"), Quantity::ONE);
}

#[test]
fn a_pool_must_choose_among_several_regions() {
    let mut catalogue = catalogue(&sample("skypilot-aws.csv"));
    assert_eq!(catalogue.candidates(&CatalogueQuery::default()), Err(Excluded::NoRegion(3)));

    catalogue.own = catalogue.own.in_region("us-east-1").into();
    assert_eq!(
        catalogue.candidates(&CatalogueQuery::default()).expect("offerings")[0].priced.price.0,
        100_000
    );
}

#[test]
fn other_rows_do_not_count_toward_the_limit_and_pages_add_up() {
    let long = sample("aws-price-list.csv") + &"\"SKU\",\"Windows\"\n".repeat(250_000);
    assert_eq!(price(&catalogue(&long), "c7i.xlarge", OnDemand, ""), Some(210));

    let page = sample("azure-retail.json");
    assert_eq!(catalogue(&(page.replace("northeurope", "westus") + &page)).regions().len(), 2);
}

#[test]
fn a_download_that_is_cut_off_is_refused_with_its_line() {
    for file in ["azure-retail.json", "skypilot-aws.csv"] {
        let text = sample(file);
        let why = Prices::parse(&text[..text.len() - 30]).expect_err("it is damaged");
        assert!(why.contains("line "), "{why}");
    }
}
