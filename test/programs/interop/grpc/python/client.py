"""RocketMQ's Python client, by the commands that ../program.ts describes."""
import sys
import threading
import time

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, LitePushConsumer,
                      Message, MessageListener, Producer, PushConsumer, SimpleConsumer, TransactionChecker,
                      TransactionResolution)


def say(*words):
    # Listeners run in many threads. With PYTHONUNBUFFERED, print() writes each word by itself, so that lines would mix.
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


class Commits(TransactionChecker):
    def check(self, message):
        return TransactionResolution.COMMIT


def send_one(producer, topic, body, kind="", value=""):
    message = Message()
    message.topic = topic
    message.body = body.encode()
    if kind == "group":
        message.message_group = value
    if kind == "delay":
        message.delivery_timestamp = int(time.time()) + int(value)
    if kind == "priority":
        message.priority = int(value)
    if kind == "lite":
        message.lite_topic = value
    if kind != "end":
        producer.send(message)
        return
    transaction = producer.begin_transaction()
    producer.send(message, transaction)
    if value == "commit":
        transaction.commit()
    if value == "rollback":
        transaction.rollback()


def send(configuration, topic):
    producer = Producer(configuration, (topic,), checker=Commits())
    producer.startup()
    say("ready")
    for line in sys.stdin:
        to, *parts = line.split()
        start = time.monotonic()
        problem = None
        try:
            send_one(producer, to, *parts)
        except Exception as error:
            problem = " ".join(str(error).split())
        took_ms = round(1000 * (time.monotonic() - start))
        say("sent" if problem is None else "failed", parts[0], took_ms, problem or "")
    producer.shutdown()


class Listener(MessageListener):
    def __init__(self):
        self.refused = set()

    def consume(self, message):
        body = message.body.decode()
        if body.endswith("!") and body not in self.refused:
            self.refused.add(body)
            say("refused", body)
            return ConsumeResult.FAILURE
        say("got", body)
        return ConsumeResult.SUCCESS


def push(configuration, group, topic):
    consumer = PushConsumer(configuration, group, Listener(), {topic: FilterExpression()})
    consumer.startup()
    say("ready")
    sys.stdin.read()
    consumer.shutdown()


def lite(configuration, group, topic):
    consumer = LitePushConsumer(configuration, group, topic, Listener())
    consumer.startup()
    consumer.subscribe_lite("a")
    say("ready")
    sys.stdin.read()
    consumer.shutdown()


def simple(configuration, group, topic):
    consumer = SimpleConsumer(configuration, group, {topic: FilterExpression()})
    consumer.startup()
    say("ready")

    def receive():
        while True:
            try:
                for message in consumer.receive(16, 30) or ():
                    consumer.ack(message)
                    say("got", message.body.decode())
            except Exception as error:
                say("problem", " ".join(str(error).split()))
                time.sleep(0.2)

    threading.Thread(target=receive, daemon=True).start()
    sys.stdin.read()
    consumer.shutdown()


endpoint, role, *names = sys.argv[1:]
{"send": send, "push": push, "simple": simple, "lite": lite}[role](ClientConfiguration(endpoint, Credentials()), *names)
