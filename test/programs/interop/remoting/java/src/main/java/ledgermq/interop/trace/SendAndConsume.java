package ledgermq.interop.trace;

import java.util.TreeSet;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.MessageExt;

/** Tracing clients leave a Pub, a SubBefore and a SubAfter record, found by msgId and by key. Needs traceTopicEnable=true. */
public final class SendAndConsume implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.start(new DefaultMQProducer(kit.fresh("p"), kit.signer, true, null));
        Inbox inbox = new Inbox();
        DefaultMQPushConsumer consumer = kit.prepare(new DefaultMQPushConsumer(kit.fresh("g"), kit.signer, new AllocateMessageQueueAveragely(), true, null));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        String key = kit.fresh("key");
        SendResult result = kit.send(producer, topic, "a", key);
        inbox.await(1, 30);
        for (String search : new String[] {result.getMsgId(), key}) {
            Check.eventually("Pub, SubBefore and SubAfter records under " + search, 30, () -> {
                TreeSet<String> kinds = new TreeSet<>();
                for (MessageExt record : kit.admin().queryMessage("RMQ_SYS_TRACE_TOPIC", search, 64, 0, Long.MAX_VALUE).getMessageList()) {
                    for (String line : new String(record.getBody()).split("\u0002")) {
                        if (line.contains(result.getMsgId())) {
                            kinds.add(line.substring(0, line.indexOf(1)));
                        }
                    }
                }
                return kinds.containsAll(java.util.Set.of("Pub", "SubBefore", "SubAfter"));
            });
        }
    }
}
