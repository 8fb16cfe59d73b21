package ledgermq.interop.consume;

import java.text.SimpleDateFormat;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;

/** CONSUME_FROM_TIMESTAMP on a young topic: as in FromLast, offset 0 wins over the time. */
public final class FromTimestamp implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        DefaultMQProducer producer = kit.producer();
        List<String> keys = new ArrayList<>(Kit.keys("old", 0, 20));
        kit.sendAll(producer, topic, "a", keys);
        Thread.sleep(2100);
        String now = new SimpleDateFormat("yyyyMMddHHmmss").format(new Date());
        List<String> fresh = Kit.keys("new", 0, 20);
        kit.sendAll(producer, topic, "a", fresh);
        keys.addAll(fresh);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_TIMESTAMP);
        consumer.setConsumeTimestamp(now);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.awaitExactlyOnce(keys, 25);
    }
}
