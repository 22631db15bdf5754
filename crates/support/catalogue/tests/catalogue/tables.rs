//! Parsing price tables that were written by hand or saved from spreadsheets.

use crate::{price, with_table};
use ostler_catalogue::CapacityType::{OnDemand, Spot};
use ostler_catalogue::Prices;

#[test]
fn the_same_prices_are_read_however_they_were_saved() {
    for table in [
        "m7i.large 0.125\nm7i.xlarge\t2.5 # a comment",
        "\u{feff}m7i.large\u{a0}2 8Gi 0.125\r\nm7i.xlarge 4 16GiB 2.5\r\n",
        "instance type,price\nm7i.large,0.125\nm7i.xlarge,2.5",
        "type;price\nm7i.large;0,125\nm7i.xlarge;2,500\n;\n",
        "type\tprice\nm7i.large\t0.125\nm7i.xlarge\t2,5",
        "Instance Type   Price per hour\nM7I.LARGE  $0.125\nM7i.XLarge 2.5 USD",
        "Our prices, as of 2026\n\nTyp;Preis\n\"m7i.large\";\"0,125 €\"\nm7i.xlarge;2,5 €",
        "sep=;\rm7i.large;0,125\rm7i.xlarge;2,5",
        "Prices,,\nPrice per hour,Remark,\"API Name\"\n\"0,125\",\"cheap, #1\",m7i.large\n$2.50 hourly,,m7i.xlarge",
        "\"m7i.large\", \"0.125\"\n\"m7i.xlarge\", \"2.5\"",
        "NAME,vCPUs,Memory (GiB),Monthly cost,Hourly cost\nm7i.large,2,8,91,0.125\nm7i.xlarge,4,16,\"1,825\",2.5",
    ] {
        let found = ["m7i.large", "m7i.xlarge"].map(|name| price(&with_table(table), name, OnDemand, "a"));
        assert_eq!(found, ["0.125 own", "2.5 own"], "{table}");
        assert_eq!(with_table(table).own.warnings, [""; 0], "{table}");
    }
}

#[test]
fn a_capacity_type_is_never_a_zone() {
    for table in [
        "m7i.large 2 8Gi 0.10\nm7i.large 2 8Gi 0.03 Spot",
        "m7i.large 0.03 SPOT USD\nm7i.large 0.10 ON_DEMAND",
        "Type,Capacity Type,Price\nm7i.large,On Demand,0.10\nm7i.large,Spot,0.03",
        "InstanceType,vCPUs,MemoryGiB,Price,SpotPrice,Region\nm7i.large,2.0,8.0,0.1,0.03,us-east-1",
    ] {
        let catalogue = with_table(table);
        let found = [OnDemand, Spot].map(|capacity| price(&catalogue, "m7i.large", capacity, "a"));
        assert_eq!(
            (found, catalogue.own.zones().len()),
            (["0.1 own", "0.03 own"].map(String::from), 0),
            "{table}"
        );
    }
}

#[test]
fn what_is_doubtful_gets_a_warning() {
    let twice = with_table("m7i.large 2 8Gi 0.10\n\nM7i.large 0.90");
    assert_eq!(twice.own.warnings, ["M7i.large costs 0.1 in line 1 and 0.9 in line 3; the last one counts"]);
    assert_eq!(price(&twice, "m7i.large", OnDemand, ""), "0.9 own");
    for (table, warning) in [
        ("m7i.large 0.1 Sopt", "line 1: `sopt` is taken for a zone"),
        ("type,price\nm7i.large,N/A\nm7i.xlarge,1", "line 2 has no price, and is skipped"),
        ("big many 1Gi 1\nsmall 1", "line 1 is skipped as a title"),
    ] {
        assert_eq!(with_table(table).own.warnings, [warning]);
    }
}

#[test]
fn a_number_that_may_have_a_thousands_separator_gets_a_warning() {
    for (table, number) in [
        ("type;cpu;memory MiB;price\nbig;2;2.048;0,125", "`2.048`"),
        ("type;cpu;memory MiB;price\nbig;2;2.048;1", "`2.048`"),
        ("type;cpu;memory MiB;price\nbig;2;2,048;0.125", "`2,048`"),
        ("small 0,5\nbig 2 2.048Mi 1", "`2.048`"),
        ("small;0,5\nbig;1.250 ¥", "`1.250`"),
        ("small 1 1Gi 0,5\nbig 1.024 16Gi 9", "`1.024`"),
        ("small 0,5\nbig 9 ephemeral-storage=1.900Gi", "`1.900`"),
    ] {
        let warnings = &with_table(table).own.warnings;
        let expected = format!("line 2: {number} is read as a decimal fraction, but may mean");
        assert!(matches!(&warnings[..], [only] if only.starts_with(&expected)), "{table}: {warnings:?}");
    }
    for table in
        ["small 0.5\nbig 2.048", "small;0.5\nbig;2.048", "small;0,5\nbig;2,048", "small;0,5\nbig;1.250,5"]
    {
        assert_eq!(with_table(table).own.warnings, [""; 0], "{table}");
    }
}

#[test]
fn what_cannot_be_read_is_refused_with_its_line() {
    for (table, why) in [
        ("# sizes\nbig many 1Gi 1", "line 2: cpu is `many`"),
        ("big 4 16 1", "16 bytes in Kubernetes, but may mean 16Gi"),
        ("big 4 16Gi 1,192", "may mean 1.192 or 1192"),
        ("big 4 16Gi NaN", "not a number"),
        ("m7i.large cheap\nm7i.xlarge 1", "line 1: the price is `cheap`"),
        ("m7i.large 1\nm7i.xlarge -1", "line 2: the price is `-1`"),
        ("m7i.large 1\nand so on", "line 2: the price is `so`"),
        ("m7i.large", "line 1: expected `NAME PRICE` or"),
        ("m7i.large,0,10", "line 1: expected"),
        ("type,price\nm7i.large,0,10", "line 2: it has 3 cells, but the header has 2"),
        ("type;price\nm7i.large;#N/A", "line 2: the price is `#N/A`"),
        ("type,price per month\nm7i.large,73", "line 1: the prices must be per hour"),
        ("m7i.large 1 a cheap", "the capacity type is `cheap`"),
        ("# nothing", "it has no line"),
        ("<html>\n<body>Sign in</body>", "line 2"),
        ("# HELP go_threads Threads.\n# TYPE go_threads gauge\ngo_threads 9", "these metrics have no prices"),
    ] {
        let error = Prices::parse(table).expect_err(table);
        assert!(error.contains(why), "{table}: {error}");
    }
}
