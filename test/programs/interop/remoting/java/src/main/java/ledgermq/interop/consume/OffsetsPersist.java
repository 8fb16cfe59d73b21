package ledgermq.interop.consume;

import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** A group that restarts continues where it stopped. */
public final class OffsetsPersist implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        List<String> first = Kit.keys("k", 0, 100);
        kit.sendAll(producer, topic, "a", first);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.awaitExactlyOnce(first, 25);
        consumer.shutdown();
        Check.equal("committed offsets after shutdown", 100, kit.committed(group, topic));
        List<String> second = Kit.keys("l", 0, 50);
        kit.sendAll(producer, topic, "a", second);
        Inbox later = new Inbox();
        var again = kit.consumer(group);
        again.subscribe(topic, "*");
        again.registerMessageListener(later.concurrent("c"));
        again.start();
        later.awaitExactlyOnce(second, 25);
    }
}
