package ledgermq.interop.timer;

import java.util.HashMap;
import java.util.Map;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;

/** RocketMQ 5 servers: a message with a delay in milliseconds arrives then (timerWheelEnable=true). */
public final class TimerDelay implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        DefaultMQProducer producer = kit.producer();
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        kit.send(producer, topic, "a", "warm");
        inbox.await(1, 30);
        Map<String, Long> due = new HashMap<>();
        for (String property : new String[] {"TIMER_DELAY_MS", "TIMER_DELAY_SEC", "TIMER_DELIVER_MS"}) {
            Message message = new Message(topic, "a", property, Kit.bytes("x"));
            long now = System.currentTimeMillis();
            MessageAccessor.putProperty(message, property, property.endsWith("R_MS") ? String.valueOf(now + 4000) : property.endsWith("SEC") ? "4" : "4000");
            Kit.sent(producer.send(message));
            due.put(property, now + 4000);
        }
        inbox.await(4, 20);
        for (Inbox.Item item : inbox.items().subList(1, 4)) {
            Check.between("milliseconds late for " + item.message.getKeys(), -500, 1500, item.atMillis - due.get(item.message.getKeys()));
        }
    }
}
