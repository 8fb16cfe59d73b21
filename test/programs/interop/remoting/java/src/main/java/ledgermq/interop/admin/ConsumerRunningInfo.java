package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** The broker forwards requests to a running consumer: its state, and one message to consume directly. */
public final class ConsumerRunningInfo implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        String group = kit.fresh("g");
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        var result = kit.send(kit.producer(), topic, "a", "k");
        inbox.await(1, 30);
        String client = consumer.getDefaultMQPushConsumerImpl().getmQClientFactory().getClientId();
        var info = kit.admin().getConsumerRunningInfo(group, client, false);
        Check.equal("queues in its table", 2L, info.getMqTable().keySet().stream().filter(queue -> queue.getTopic().equals(topic)).count());
        Check.equal("its group", group, info.getProperties().getProperty("consumerGroup"));
        Check.that(info.getSubscriptionSet().stream().anyMatch(one -> one.getTopic().equals(topic)), "its subscription");
        Check.that(kit.admin().getConsumerRunningInfo(group, client, true).getJstack() != null, "its stacks");
        var direct = kit.admin().consumeMessageDirectly(group, client, topic, result.getMsgId());
        Check.equal("result of direct consumption", "CR_SUCCESS", String.valueOf(direct.getConsumeResult()));
        Check.equal("deliveries", 2, inbox.size());
        var status = kit.admin().getConsumeStatus(topic, group, client);
        Check.equal("clients that told their offsets", 1, status.size());
    }
}
