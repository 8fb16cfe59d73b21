package ledgermq.interop.delay;

import java.util.HashMap;
import java.util.Map;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Delay levels 1 to 3 deliver after 1, 5 and 10 s, level 0 at once. */
public final class Levels implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        kit.send(producer, topic, "a", "warm");
        inbox.await(1, 30);
        long[] wanted = {0, 1000, 5000, 10_000};
        Map<String, Long> sent = new HashMap<>();
        for (int round = 0; round < 5; round++) {
            for (int level = 0; level < wanted.length; level++) {
                Message message = new Message(topic, "a", level + "-" + round, Kit.bytes("body " + level));
                message.setDelayTimeLevel(level);
                message.putUserProperty("colour", "green");
                var result = Kit.sent(producer.send(message));
                Check.equal("topic of the send result", topic, result.getMessageQueue().getTopic());
                sent.put(message.getKeys(), System.currentTimeMillis());
            }
            Thread.sleep(150);
        }
        inbox.await(21, 20);
        long worst = 0;
        for (Inbox.Item item : inbox.items().subList(1, 21)) {
            MessageExt message = item.message;
            int level = message.getKeys().charAt(0) - '0';
            long took = item.atMillis - sent.get(message.getKeys());
            Check.between("milliseconds for level " + level, wanted[level] - (level == 0 ? 100 : 1500), wanted[level] + 1500, took);
            worst = Math.max(worst, Math.abs(took - wanted[level]));
            Check.equal("topic", topic, message.getTopic());
            Check.equal("tag", "a", message.getTags());
            Check.equal("body", "body " + level, new String(message.getBody()));
            Check.equal("user property", "green", message.getUserProperty("colour"));
        }
        Thread.sleep(1000);
        Check.equal("deliveries", 21, inbox.size());
        kit.note("worst distance from the due time: %d ms", worst);
    }
}
