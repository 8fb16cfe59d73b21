//! Push consumers of rocketmq-client-rust. Its commands and output are described in ../../jobs.ts.
#![recursion_limit = "512"]

use std::collections::HashMap;

use rocketmq_client_rust::{
    ClientResult, ClientRuntime, ClientRuntimeConfig, ConsumeConcurrentlyContext, ConsumeConcurrentlyStatus,
    DefaultMQPushConsumer, MQPushConsumer, MessageListenerConcurrently,
};
use rocketmq_model::common::consumer::consume_from_where::ConsumeFromWhere;
use rocketmq_model::common::message::message_ext::MessageExt;
use rocketmq_runtime::{RuntimeConfig, RuntimeOwner};
use tokio::io::{AsyncBufReadExt, BufReader};

struct Print(String);

impl MessageListenerConcurrently for Print {
    fn consume_message(
        &self,
        messages: &[&MessageExt],
        _: &ConsumeConcurrentlyContext,
    ) -> ClientResult<ConsumeConcurrentlyStatus> {
        for message in messages {
            println!("got {} {}", self.0, String::from_utf8_lossy(&message.body().unwrap_or_default()));
        }
        Ok(ConsumeConcurrentlyStatus::ConsumeSuccess)
    }
}

#[tokio::main]
async fn main() -> ClientResult<()> {
    let name_server = std::env::args().nth(1).unwrap();
    let owner = RuntimeOwner::plan(RuntimeConfig::default()).unwrap().build().unwrap();
    let telemetry = rocketmq_observability::install_global(&Default::default()).unwrap();
    let mut consumers = HashMap::new();
    let mut commands = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = commands.next_line().await.unwrap() {
        let words: Vec<&str> = line.split(' ').collect();
        let name = words[1].to_string();
        if words[0] == "start" {
            // Each job has a client of its own, as if it were a process.
            let context = owner.root_context().component("client");
            let runtime = ClientRuntime::try_new(context, ClientRuntimeConfig::default(), telemetry.handle())?;
            let mut consumer = DefaultMQPushConsumer::builder(runtime)
                .consumer_group(format!("rust-{name}"))
                .name_server_addr(name_server.clone())
                .consume_from_where(ConsumeFromWhere::ConsumeFromFirstOffset)
                .build();
            consumer.subscribe(words[2], "*").await?;
            consumer.register_message_listener_concurrently(Print(name.clone()));
            consumer.start().await?;
            consumers.insert(name, consumer);
        } else {
            consumers.remove(&name).unwrap().shutdown().await;
        }
        println!("done {line}");
    }
    std::process::exit(0)
}
