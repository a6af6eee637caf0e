use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use orders::Cluster;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message};

#[test]
fn orders_survive_broker_crash() {
    let kafka = Cluster::start();
    let orders: BTreeSet<String> = (0..10).map(|n| format!("order {n}")).collect();
    let producer: BaseProducer =
        ClientConfig::new().set("bootstrap.servers", kafka.bootstrap_servers()).create().unwrap();
    for order in &orders {
        producer.send(BaseRecord::to("orders").key(order).payload(order)).unwrap();
    }
    producer.flush(Duration::from_secs(30)).unwrap();

    kafka.inject_fault("kill?node=2");

    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", kafka.bootstrap_servers())
        .set("group.id", "billing")
        .set("auto.offset.reset", "earliest")
        .create()
        .unwrap();
    consumer.subscribe(&["orders"]).unwrap();
    let (mut came, begun) = (BTreeSet::new(), Instant::now());
    while came.len() < orders.len() && begun.elapsed() < Duration::from_secs(30) {
        if let Some(Ok(record)) = consumer.poll(Duration::from_secs(1)) {
            came.insert(record.payload_view::<str>().unwrap().unwrap().to_string());
        }
    }
    assert_eq!(came, orders);
}
