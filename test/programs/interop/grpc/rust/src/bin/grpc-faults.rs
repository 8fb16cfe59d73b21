//! The applications that test/programs/interop/faults/clients.ts describes. The client has no push
//! consumer, so each kind has a simple one.

use std::error::Error;
use std::future::Future;
use std::time::Duration;

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::model::transaction::{Transaction, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};
use tokio::time::sleep;

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

const INVISIBLE: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    for kind in arguments[2].split(',') {
        let topic = format!("{}{kind}", arguments[1]);
        tokio::spawn(consume_all(kind.to_string(), topic.clone()));
        tokio::spawn(send_all(kind.to_string(), topic));
    }
    std::future::pending().await
}

fn setting(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

async fn pause() {
    sleep(Duration::from_millis(setting("PAUSE_MS").parse().unwrap())).await
}

async fn retried<T, F: Future<Output = Outcome<T>>>(attempt: impl Fn() -> F) -> T {
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => eprintln!("{error}"),
        }
        pause().await
    }
}

fn client() -> ClientOption {
    let mut client = ClientOption::default();
    client.set_access_url(setting("PROXY_ADDR"));
    client.set_enable_tls(!setting("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH").is_empty());
    if !setting("ACCESS_KEY").is_empty() {
        client.set_access_key(setting("ACCESS_KEY"));
        client.set_secret_key(setting("SECRET_KEY"));
    }
    client
}

async fn start_consumer(topic: String) -> Outcome<SimpleConsumer> {
    let mut option = SimpleConsumerOption::default();
    option.set_consumer_group(&topic);
    option.set_topics(vec![topic]);
    let mut consumer = SimpleConsumer::new(option, client())?;
    consumer.start().await?;
    Ok(consumer)
}

async fn consume_all(kind: String, topic: String) {
    let consumer = retried(|| start_consumer(topic.clone())).await;
    let filter = FilterExpression::new(FilterType::Tag, setting("FILTER"));
    let receive = || async { Ok(consumer.receive_with(&topic, &filter, 16, INVISIBLE).await?) };
    loop {
        for message in retried(receive).await {
            println!("got {kind} {}", String::from_utf8_lossy(message.body()));
            if let Err(error) = consumer.ack(&message).await {
                eprintln!("{topic}: {error}")
            }
        }
    }
}

async fn start_producer(topic: String) -> Outcome<Producer> {
    let mut option = ProducerOption::default();
    option.set_topics(vec![topic]);
    let checker = Box::new(|_, _| TransactionResolution::COMMIT);
    let mut producer = Producer::new_transaction_producer(option, client(), checker)?;
    producer.start().await?;
    Ok(producer)
}

async fn send_all(kind: String, topic: String) {
    let producer = retried(|| start_producer(topic.clone())).await;
    for number in setting("FIRST_NUMBER").parse::<u64>().unwrap().. {
        match send(&producer, &kind, &topic, number).await {
            Ok(()) => println!("sent {kind} {number}"),
            Err(error) => {
                eprintln!("{topic}: {error}");
                println!("failed {kind} {number}")
            }
        }
        pause().await
    }
}

async fn send(producer: &Producer, kind: &str, topic: &str, number: u64) -> Outcome {
    let body = number.to_string().into_bytes();
    let mut message = MessageBuilder::builder().set_topic(topic).set_tag(setting("TAG")).set_body(body);
    if kind == "transactional" {
        let message = message.enable_transaction().build()?;
        return Ok(producer.send_transaction_message(message).await?.commit().await?);
    }
    if kind == "orderly" {
        message = message.set_message_group("all");
    }
    producer.send(message.build()?).await?;
    Ok(())
}
