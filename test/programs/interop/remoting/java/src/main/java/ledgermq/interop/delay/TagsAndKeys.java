package ledgermq.interop.delay;

import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Delayed messages can be filtered by tag and found by key under their own topic. */
public final class TagsAndKeys implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "wanted");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        String key = kit.fresh("key");
        for (String tag : List.of("other", "wanted")) {
            Message message = new Message(topic, tag, key, Kit.bytes(tag));
            message.setDelayTimeLevel(1);
            Kit.sent(producer.send(message));
        }
        inbox.await(1, 30);
        Check.equal("tag", "wanted", inbox.items().get(0).message.getTags());
        Check.eventually("both messages by key", 5, () -> kit.admin().queryMessage(topic, key, 10, 0, Long.MAX_VALUE).getMessageList().size() == 2);
        kit.checkStored(topic, 2);
        MessageExt stored = kit.readAll(topic).get(0);
        Check.equal("topic of the stored message", topic, stored.getTopic());
        Check.equal("queue of the stored message", 0, stored.getQueueId());
        kit.note("properties of the delivered message: %s", new java.util.TreeMap<>(stored.getProperties()).keySet());
    }
}
