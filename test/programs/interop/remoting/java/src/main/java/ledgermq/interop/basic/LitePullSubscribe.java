package ledgermq.interop.basic;

import java.util.ArrayList;
import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;

/** The lite pull consumer with a subscription polls everything, commits, and continues from there. */
public final class LitePullSubscribe implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        List<String> keys = Kit.keys("k", 0, 100);
        kit.sendAll(producer, topic, "a", keys);
        var consumer = kit.litePull(group);
        consumer.setAutoCommit(false);
        consumer.subscribe(topic, "*");
        consumer.start();
        List<String> seen = new ArrayList<>();
        Check.eventually("100 polled messages", 65, () -> {
            for (MessageExt message : consumer.poll(500)) {
                seen.add(message.getKeys());
            }
            return seen.size() >= 100;
        });
        Check.exactlyOnce("polled", keys, seen);
        consumer.commitSync();
        Check.eventually("committed offsets of 100 in all", 60, () -> kit.committed(group, topic) == 100);
        consumer.shutdown();
        kit.sendAll(producer, topic, "a", Kit.keys("l", 0, 10));
        var second = kit.litePull(group);
        second.subscribe(topic, "*");
        second.start();
        List<String> later = new ArrayList<>();
        Check.eventually("10 polled messages", 65, () -> {
            for (MessageExt message : second.poll(500)) {
                later.add(message.getKeys());
            }
            return later.size() >= 10;
        });
        Check.exactlyOnce("polled by the second consumer", Kit.keys("l", 0, 10), later);
    }
}
