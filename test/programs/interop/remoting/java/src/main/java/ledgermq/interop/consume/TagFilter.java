package ledgermq.interop.consume;

import java.util.ArrayList;
import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** A subscription to a || b delivers only those tags; the offset passes the others. */
public final class TagFilter implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        List<String> wanted = new ArrayList<>();
        for (int i = 0; i < 90; i++) {
            String tag = List.of("a", "b", "c").get(i % 3);
            kit.send(producer, topic, tag, tag + i);
            if (!tag.equals("c")) {
                wanted.add(tag + i);
            }
        }
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "a || b");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.awaitExactlyOnce(wanted, 25);
        kit.sendAll(producer, topic, "c", Kit.keys("late", 0, 10));
        Check.eventually("committed offsets of 100 although 40 were not wanted", 60, () -> kit.committed(group, topic) == 100);
    }
}
