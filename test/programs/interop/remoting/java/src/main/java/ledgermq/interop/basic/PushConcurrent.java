package ledgermq.interop.basic;

import java.util.List;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** A new group that starts at the first offset receives each of 1000 messages exactly once. */
public final class PushConcurrent implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        List<String> keys = Kit.keys("k", 0, 1000);
        DefaultMQProducer producer = kit.producer();
        kit.sendAll(producer, topic, "a", keys.subList(0, 600));
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        kit.sendAll(producer, topic, "a", keys.subList(600, 1000));
        inbox.awaitExactlyOnce(keys, 30);
    }
}
