//! Claims of devices and of local storage, judged by the real scheduler. The test plays the drivers.

use super::fixture::{PATIENCE, World};
use super::objects::{Deployment, Pool};
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};

fn object(group: &str, kind: &str, name: &str, mut body: Value) -> Value {
    body["apiVersion"] = json!(if group.is_empty() { "v1".to_owned() } else { format!("{group}.k8s.io/v1") });
    body["kind"] = json!(kind);
    body["metadata"] = json!({"name": name});
    body
}

async fn nodes(world: &mut World, count: usize) -> Vec<String> {
    world.until(&format!("{count} nodes"), |seen| seen.nodes.len() == count).await;
    world.see(|seen| seen.nodes.keys().cloned().collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_come_for_device_claims() {
    let resources = json!({"cpu": 4, "memory": "16Gi", "deviceclass.resource.kubernetes.io/card": 2});
    let cards = Pool::of("cards", 4).with("resources", resources).with("price", json!(2));
    let mut world = World::new(&[Pool::of("general", 4), cards]).await;
    let class = json!({"selectors": [{"cel": {"expression": "device.driver == 'card.example.com'"}}]});
    world.apply(object("resource", "DeviceClass", "card", json!({"spec": class}))).await;
    let claim = json!({"devices": {"requests": [{"name": "card", "exactly": {"deviceClassName": "card"}}]}});
    world.apply(object("resource", "ResourceClaimTemplate", "one", json!({"spec": {"spec": claim}}))).await;
    let claims = json!([{"name": "card", "resourceClaimTemplateName": "one"}]);
    world.deploy(Deployment::of("train", 3, "100m").with("resourceClaims", claims)).await;
    for node in nodes(&mut world, 2).await {
        let slice = json!({
            "driver": "card.example.com", "nodeName": node, "devices": [{"name": "a"}, {"name": "b"}],
            "pool": {"name": node, "generation": 1, "resourceSliceCount": 1},
        });
        world.apply(object("resource", "ResourceSlice", &node, json!({"spec": slice}))).await;
    }
    world.until("three pods have a device", |seen| seen.running("train") == 3).await;
    world.scale("train", 4).await;
    world.until("the fourth device is used", |seen| seen.running("train") == 4).await;
    world.scale("train", 1).await;
    nodes(&mut world, 1).await;
    assert_eq!(
        world.see(|seen| (seen.most["cards"], seen.most.get("general").copied().unwrap_or(0))),
        (2, 0)
    );
    world.finish(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_comes_when_the_disks_are_full() {
    let mut world = World::new(&[Pool::of("general", 4)]).await;
    let free = |node: &str, size: &str| {
        let topology = json!({"matchLabels": {"kubernetes.io/hostname": node}});
        let body = json!({"storageClassName": "local", "nodeTopology": topology, "capacity": size});
        object("storage", "CSIStorageCapacity", node, body)
    };
    world
        .apply(object("storage", "CSIDriver", "lvm.example.com", json!({"spec": {"storageCapacity": true}})))
        .await;
    let class = json!({"provisioner": "lvm.example.com", "volumeBindingMode": "WaitForFirstConsumer"});
    world.apply(object("storage", "StorageClass", "local", class)).await;
    world.deploy(Deployment::of("web", 1, "1").annotated("ostler.dev/do-not-disrupt", "true")).await;
    world.until("a node with free CPUs", |seen| seen.running("web") == 1).await;
    let full = nodes(&mut world, 1).await.remove(0);
    world.apply(free(&full, "1Gi")).await;
    let spec = json!({
        "storageClassName": "local", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}},
    });
    let claim = |name| object("", "PersistentVolumeClaim", name, json!({"spec": spec}));
    let mut earlier = claim("earlier");
    earlier["metadata"]["annotations"] = json!({"volume.kubernetes.io/selected-node": full});
    world.apply(earlier).await;
    world.apply(claim("data")).await;
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    world.deploy(Deployment::of("db", 1, "1").with("volumes", volumes)).await;

    let new = nodes(&mut world, 2).await.into_iter().find(|node| *node != full).expect("a new node");
    world.apply(free(&new, "100Gi")).await;
    let chosen = async || {
        let claim = world.get("v1", "PersistentVolumeClaim", "data").await;
        let node = &claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"];
        if *node == new { Ok(()) } else { Err(claim.to_string()) }
    };
    wait_until("the scheduler to choose the new node", PATIENCE, chosen).await;
    assert_eq!(world.see(|seen| seen.most["general"]), 2);
    // Nobody creates the volume.
    world.finish(&["db"]).await;
}
