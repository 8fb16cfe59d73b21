package ledgermq.interop.consume;

import java.util.List;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** In a broadcasting group every member receives every message. */
public final class Broadcasting implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        Inbox[] inboxes = {new Inbox(), new Inbox()};
        for (Inbox inbox : inboxes) {
            var consumer = kit.consumer(group);
            ClientVersion.broadcast(consumer);
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener(inbox.concurrent("c"));
            consumer.start();
        }
        List<String> keys = Kit.keys("k", 0, 100);
        kit.sendAll(producer, topic, "a", keys);
        for (Inbox inbox : inboxes) {
            inbox.awaitExactlyOnce(keys, 25);
        }
    }
}
