//! The applications that test/programs/interop/faults/clients.ts describes.
#![recursion_limit = "512"]

use std::any::Any;
use std::collections::HashSet;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rocketmq_client_rust::*;
use rocketmq_model::common::message::message_ext::MessageExt;
use rocketmq_model::common::message::message_queue::MessageQueue;
use rocketmq_model::common::message::message_single::Message;
use rocketmq_model::common::message::MessageTrait;
use rocketmq_model::result::{SendResult, SendStatus};
use rocketmq_runtime::{RuntimeConfig, RuntimeOwner};

const REFUSED_EVERY: u64 = 5;
const REFUSAL: Duration = Duration::from_secs(1);
/// The consumers of a runtime share 2 running and 8 waiting listener calls per core. Version 1.0.0 sends
/// further messages back as failed, so with the default of 20 a backlog waits for minutes of retry delays.
const CONSUME_THREADS: u32 = 2;

struct Application {
    kind: String,
    topic: String,
    runtime: Arc<ClientRuntime>,
    refused: Mutex<HashSet<u64>>,
}

enum Sender {
    Plain(DefaultMQProducer),
    Transactional(TransactionMQProducer),
}

struct Commit;

impl TransactionListener for Commit {
    fn execute_local_transaction(&self, _: &dyn MessageTrait, _: Option<&(dyn Any + Send + Sync)>) -> LocalTransactionState {
        LocalTransactionState::CommitMessage
    }

    fn check_local_transaction(&self, _: &MessageExt) -> LocalTransactionState {
        LocalTransactionState::CommitMessage
    }
}

#[tokio::main]
async fn main() -> ClientResult<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let owner = RuntimeOwner::plan(RuntimeConfig::default()).unwrap().build().unwrap();
    let tasks = tokio::task::LocalSet::new();
    for kind in arguments[2].split(',') {
        let context = owner.root_context().component("client");
        let application = Arc::new(Application {
            kind: kind.to_string(),
            topic: format!("{}{kind}", arguments[1]),
            runtime: ClientRuntime::try_new(context, ClientRuntimeConfig::default(), TelemetryHandle::noop())?,
            refused: Mutex::default(),
        });
        tasks.spawn_local(async move {
            let _consumer = retried(|| application.start_consumer()).await;
            application.send_all(retried(|| application.start_producer()).await).await
        });
    }
    tasks.await;
    Ok(())
}

fn setting(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

async fn pause() {
    tokio::time::sleep(Duration::from_millis(setting("PAUSE_MS").parse().unwrap())).await
}

/// The client's futures are boxed, because they would overflow the stack.
async fn retried<T, F: Future<Output = ClientResult<T>>>(attempt: impl Fn() -> F) -> T {
    loop {
        match Box::pin(attempt()).await {
            Ok(value) => return value,
            Err(error) => eprintln!("{error}"),
        }
        pause().await
    }
}

fn account() -> Arc<AclClientRPCHook> {
    Arc::new(AclClientRPCHook::new(SessionCredentials::with_keys(setting("ACCESS_KEY"), setting("SECRET_KEY"))))
}

impl Application {
    async fn start_consumer(self: &Arc<Self>) -> ClientResult<DefaultMQPushConsumer> {
        let mut consumer = DefaultMQPushConsumer::builder(self.runtime.clone())
            .consumer_group(self.topic.clone())
            .name_server_addr(setting("NAMESRV_ADDR"))
            .rpc_hook(Some(account()))
            .consume_thread_min(CONSUME_THREADS)
            .build();
        consumer.subscribe(self.topic.clone(), setting("FILTER")).await?;
        let this = self.clone();
        if self.kind == "orderly" {
            consumer.register_message_listener_orderly(move |messages: &[&MessageExt], _: &mut ConsumeOrderlyContext| {
                this.handle(messages[0]);
                Ok(ConsumeOrderlyStatus::Success)
            });
        } else {
            consumer.register_message_listener_concurrently(move |messages: &[&MessageExt], _: &ConsumeConcurrentlyContext| {
                Ok(match this.handle(messages[0]) {
                    true => ConsumeConcurrentlyStatus::ConsumeSuccess,
                    false => ConsumeConcurrentlyStatus::ReconsumeLater,
                })
            });
        }
        Box::pin(consumer.start()).await?;
        Ok(consumer)
    }

    /// Returns whether the message is completed.
    fn handle(&self, message: &MessageExt) -> bool {
        let number: u64 = String::from_utf8_lossy(&message.body().unwrap_or_default()).parse().unwrap();
        let may_refuse = self.kind == "concurrent" && number % REFUSED_EVERY == 0;
        let is_refused = may_refuse && self.refused.lock().unwrap().insert(number);
        println!("{} {} {number}", if is_refused { "refused" } else { "got" }, self.kind);
        if is_refused {
            std::thread::sleep(REFUSAL)
        }
        !is_refused
    }

    async fn start_producer(&self) -> ClientResult<Sender> {
        if self.kind == "transactional" {
            let mut producer = TransactionMQProducerBuilder::new(self.runtime.clone())
                .producer_group(self.topic.clone())
                .name_server_addr(setting("NAMESRV_ADDR"))
                .rpc_hook(account())
                .transaction_listener(Commit)
                .build();
            Box::pin(producer.start()).await?;
            return Ok(Sender::Transactional(producer));
        }
        let mut producer = DefaultMQProducer::builder(self.runtime.clone())
            .producer_group(self.topic.clone())
            .name_server_addr(setting("NAMESRV_ADDR"))
            .rpc_hook(account())
            .build();
        Box::pin(producer.start()).await?;
        Ok(Sender::Plain(producer))
    }

    async fn send_all(&self, sender: Sender) {
        for number in setting("FIRST_NUMBER").parse::<u64>().unwrap().. {
            match Box::pin(self.send(&sender, number)).await {
                Ok(Some(result)) if result.send_status == SendStatus::SendOk => println!("sent {} {number}", self.kind),
                other => {
                    eprintln!("{}: {other:?}", self.topic);
                    println!("failed {} {number}", self.kind)
                }
            }
            pause().await
        }
    }

    async fn send(&self, sender: &Sender, number: u64) -> ClientResult<Option<SendResult>> {
        let builder = Message::builder().topic(self.topic.clone()).tags(setting("TAG"));
        let message = builder.body(number.to_string()).build_unchecked();
        match sender {
            Sender::Transactional(producer) => {
                Ok(Box::pin(producer.send_message_in_transaction(message, None::<()>)).await?.send_result)
            }
            Sender::Plain(producer) if self.kind == "orderly" => {
                let first = |queues: &[MessageQueue], _: &Message, _: &()| queues.first().cloned();
                Box::pin(producer.send_with_selector(message, first, ())).await
            }
            Sender::Plain(producer) => Box::pin(producer.send(message)).await,
        }
    }
}
