package ledgermq.interop.consume;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.IntPredicate;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** SQL92 subscriptions: numbers, strings, BETWEEN, IN, IS NULL, AND, OR, NOT. Needs enablePropertyFilter=true. */
public final class SqlFilter implements Scenario {
    @Override
    public int limitSeconds() {
        return 600;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        for (int i = 0; i < 30; i++) {
            Message message = new Message(topic, "t" + i % 2, "k" + i, Kit.bytes("x"));
            message.putUserProperty("n", String.valueOf(i));
            message.putUserProperty("half", i + ".5");
            message.putUserProperty("colour", List.of("red", "green", "blue").get(i % 3));
            message.putUserProperty("flag", i % 2 == 0 ? "TRUE" : "FALSE");
            if (i % 5 == 0) {
                message.putUserProperty("rare", "yes");
            }
            Kit.sent(producer.send(message));
        }
        Map<String, IntPredicate> cases = new LinkedHashMap<>();
        cases.put("n > 9", i -> i > 9);
        cases.put("n >= 9 AND n <= 11", i -> i >= 9 && i <= 11);
        cases.put("n <> 3", i -> i != 3);
        cases.put("half < 4.75", i -> i < 5);
        cases.put("n BETWEEN 5 AND 8", i -> i >= 5 && i <= 8);
        cases.put("n NOT BETWEEN 5 AND 27", i -> i < 5 || i > 27);
        cases.put("colour = 'red'", i -> i % 3 == 0);
        cases.put("colour IN ('red', 'blue')", i -> i % 3 != 1);
        cases.put("colour NOT IN ('red', 'blue')", i -> i % 3 == 1);
        cases.put("rare IS NULL", i -> i % 5 != 0);
        cases.put("rare IS NOT NULL AND n > 12", i -> i % 5 == 0 && i > 12);
        cases.put("(colour = 'red' OR n = 1) AND n < 10", i -> (i % 3 == 0 || i == 1) && i < 10);
        cases.put("NOT (n > 4)", i -> i <= 4);
        cases.put("flag = TRUE AND n < 7", i -> i % 2 == 0 && i < 7);
        cases.put("TAGS = 't1' AND n < 6", i -> i % 2 == 1 && i < 6);
        cases.put("KEYS IN ('k4', 'k7')", i -> i == 4 || i == 7);
        for (Map.Entry<String, IntPredicate> entry : cases.entrySet()) {
            List<String> wanted = new ArrayList<>();
            for (int i = 0; i < 30; i++) {
                if (entry.getValue().test(i)) {
                    wanted.add("k" + i);
                }
            }
            Inbox inbox = new Inbox();
            var consumer = kit.consumer(kit.fresh("g"));
            consumer.subscribe(topic, MessageSelector.bySql(entry.getKey()));
            consumer.registerMessageListener(inbox.concurrent("c"));
            consumer.start();
            try {
                inbox.await(wanted.size(), 10);
                Thread.sleep(200);
                Check.exactlyOnce(entry.getKey(), wanted, inbox.keys());
            } catch (AssertionError e) {
                throw new AssertionError("subscription " + entry.getKey() + ": " + e.getMessage());
            }
            consumer.shutdown();
        }
    }
}
