package ledgermq.interop.consume;

import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.MessageExt;

/** After maxReconsumeTimes the message is in %DLQ% of the group, and is not delivered again. */
public final class DeadLetter implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        String group = kit.fresh("g");
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.setMaxReconsumeTimes(1);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            inbox.addAll(messages, "c");
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
        Kit.awaitRetryQueue(consumer);
        SendResult result = kit.send(kit.producer(), topic, "a", "doomed");
        inbox.await(2, 30);
        String dead = "%DLQ%" + group;
        Check.eventually("one message in " + dead, 20, () -> kit.stored(dead) == 1);
        var route = kit.admin().examineTopicRouteInfo(dead).getQueueDatas().get(0);
        kit.note("dead letter topic: %d read queues, permission %d", route.getReadQueueNums(), route.getPerm());
        Check.equal("queues of the dead letter topic", 1, route.getReadQueueNums());
        Check.equal("deliveries", 2, inbox.size());
        if ((route.getPerm() & 4) == 0) {
            kit.setTopic(dead, 1, 1, 6);
            Check.eventually("a readable dead letter topic", 10, () -> kit.admin().examineTopicRouteInfo(dead).getQueueDatas().get(0).getPerm() == 6);
        }
        List<MessageExt> letters = kit.readAll(dead);
        Check.equal("dead letters", 1, letters.size());
        Check.equal("key", "doomed", letters.get(0).getKeys());
        Check.equal("body", "body of doomed", new String(letters.get(0).getBody()));
        Check.equal("msgId", result.getMsgId(), letters.get(0).getMsgId());
        Check.equal("property RETRY_TOPIC or DLQ_ORIGIN_TOPIC", topic, letters.get(0).getProperty("RETRY_TOPIC"));
    }
}
