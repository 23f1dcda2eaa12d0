# Writes a bill to the topic "bills" for each record of "orders", exactly once, with
# confluent-kafka. Run it in the directory of the certificates (docs/kafka.md).
# After an error, start it again: it continues at the last committed offset.
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

settings = {
    "bootstrap.servers": "127.0.0.1:9092",
    "security.protocol": "SSL",
    "ssl.ca.location": "ca.pem",
    "ssl.certificate.location": "root-client.pem",
    "ssl.key.location": "root-client-key.pem",
}
# Each instance needs its own ID, and must keep it across restarts.
producer = Producer({**settings, "transactional.id": "billing-1"})
producer.init_transactions()  # aborts what the previous run left open

consumer = Consumer({
    **settings,
    "group.id": "billing",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
})
consumer.subscribe(["orders"])

while True:
    order = consumer.poll(1)
    if order is None:
        continue
    if order.error():
        raise KafkaException(order.error())
    position = TopicPartition(order.topic(), order.partition(), order.offset() + 1)
    producer.begin_transaction()
    producer.produce("bills", b"bill for " + order.value(), order.key())
    producer.send_offsets_to_transaction([position], consumer.consumer_group_metadata())
    producer.commit_transaction()
    print("billed", order.value().decode())
