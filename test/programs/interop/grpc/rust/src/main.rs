//! RocketMQ's Rust client, by the commands that ../program.ts describes. It has no push consumer.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::model::transaction::{Transaction, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};
use tokio::io::{stdin, AsyncBufReadExt, BufReader};

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[tokio::main]
async fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().collect();
    let mut client = ClientOption::default();
    client.set_access_url(&arguments[1]);
    client.set_enable_tls(false);
    match arguments[2].as_str() {
        "send" => send(client, &arguments[3]).await,
        "simple" => simple(client, &arguments[3], &arguments[4]).await,
        other => Err(format!("no {other} in this client").into()),
    }
}

async fn send(client: ClientOption, topic: &str) -> Outcome {
    let mut option = ProducerOption::default();
    option.set_topics(vec![topic]);
    let checker = Box::new(|_, _| TransactionResolution::COMMIT);
    let mut producer = Producer::new_transaction_producer(option, client, checker)?;
    producer.start().await?;
    println!("ready");
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let (to, rest) = line.split_once(' ').ok_or("no topic")?;
        let parts: Vec<&str> = rest.split(' ').collect();
        let start = Instant::now();
        let outcome = send_one(&producer, to, &parts).await;
        let took_ms = start.elapsed().as_millis();
        match outcome {
            Ok(()) => println!("sent {} {took_ms}", parts[0]),
            Err(error) => {
                let text = error.to_string().replace('\n', " ");
                println!("failed {} {took_ms} {text}", parts[0])
            }
        }
    }
    producer.shutdown().await?;
    Ok(())
}

async fn send_one(producer: &Producer, topic: &str, parts: &[&str]) -> Outcome {
    let body = parts[0].as_bytes().to_vec();
    let (kind, value) = match parts {
        [_, kind, value] => (*kind, *value),
        _ => ("", ""),
    };
    if kind == "end" {
        let message = MessageBuilder::transaction_message_builder(topic, body).build()?;
        let transaction = producer.send_transaction_message(message).await?;
        match value {
            "commit" => transaction.commit().await?,
            "rollback" => transaction.rollback().await?,
            _ => (),
        }
        return Ok(());
    }
    let mut message = MessageBuilder::builder().set_topic(topic).set_body(body);
    if kind == "group" {
        message = message.set_message_group(value);
    }
    if kind == "delay" {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() as i64;
        message = message.set_delivery_timestamp(now + value.parse::<i64>()?);
    }
    producer.send(message.build()?).await?;
    Ok(())
}

async fn simple(client: ClientOption, group: &str, topic: &str) -> Outcome {
    let mut option = SimpleConsumerOption::default();
    option.set_consumer_group(group);
    option.set_topics(vec![topic]);
    let mut consumer = SimpleConsumer::new(option, client)?;
    consumer.start().await?;
    println!("ready");
    let mut lines = BufReader::new(stdin()).lines();
    let all = FilterExpression::new(FilterType::Tag, "*");
    let invisible = Duration::from_secs(30);
    loop {
        tokio::select! {
            line = lines.next_line() => {
                if line?.is_none() {
                    break;
                }
            }
            received = consumer.receive_with(topic, &all, 16, invisible) => match received {
                Ok(messages) => for message in messages {
                    if let Err(error) = consumer.ack(&message).await {
                        report(error);
                    }
                    println!("got {}", String::from_utf8_lossy(message.body()));
                },
                Err(error) => {
                    report(error);
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            },
        }
    }
    consumer.shutdown().await?;
    Ok(())
}

fn report(error: impl ToString) {
    println!("problem {}", error.to_string().replace('\n', " "));
}
