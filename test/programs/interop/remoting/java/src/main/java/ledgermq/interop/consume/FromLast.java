package ledgermq.interop.consume;

import java.util.ArrayList;
import java.util.List;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;

/** CONSUME_FROM_LAST_OFFSET on a young topic: the broker returns offset 0 for a queue that starts at 0 and is in memory, so a new group sees all of it. */
public final class FromLast implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        List<String> keys = new ArrayList<>(Kit.keys("old", 0, 40));
        kit.sendAll(producer, topic, "a", keys);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.await(40, 25);
        List<String> fresh = Kit.keys("new", 0, 40);
        kit.sendAll(producer, topic, "a", fresh);
        keys.addAll(fresh);
        inbox.awaitExactlyOnce(keys, 25);
    }
}
