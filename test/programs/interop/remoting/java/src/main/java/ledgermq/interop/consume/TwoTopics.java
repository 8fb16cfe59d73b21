package ledgermq.interop.consume;

import java.util.ArrayList;
import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** One group that subscribes to two topics receives both, each with its own filter. */
public final class TwoTopics implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String one = kit.topic(2);
        String two = kit.topic(3);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(one, "*");
        consumer.subscribe(two, "x");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        List<String> wanted = new ArrayList<>();
        for (int i = 0; i < 60; i++) {
            String tag = i % 2 == 0 ? "x" : "y";
            kit.send(producer, one, tag, "one-" + i);
            kit.send(producer, two, tag, "two-" + i);
            wanted.add("one-" + i);
            if (tag.equals("x")) {
                wanted.add("two-" + i);
            }
        }
        inbox.awaitExactlyOnce(wanted, 30);
        consumer.shutdown();
        Check.equal("committed in the first topic", 60, kit.committed(group, one));
    }
}
