package ledgermq.interop.consume;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.MessageExt;

/** RECONSUME_LATER brings the message back after level 3 (10 s) with reconsumeTimes 1, under its own topic, key and msgId. */
public final class RetryLater implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "a");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            inbox.addAll(messages, "c");
            return messages.get(0).getReconsumeTimes() == 0 ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        Kit.awaitRetryQueue(consumer);
        SendResult result = kit.send(kit.producer(), topic, "a", "again");
        inbox.await(2, 30);
        MessageExt first = inbox.items().get(0).message;
        MessageExt second = inbox.items().get(1).message;
        Check.equal("reconsume times at first", 0, first.getReconsumeTimes());
        Check.equal("reconsume times then", 1, second.getReconsumeTimes());
        Check.between("milliseconds to the second delivery", 9_000, 12_500, inbox.items().get(1).atMillis - inbox.items().get(0).atMillis);
        Check.equal("topic", topic, second.getTopic());
        Check.equal("key", "again", second.getKeys());
        Check.equal("tag", "a", second.getTags());
        Check.equal("msgId", result.getMsgId(), second.getMsgId());
        Check.equal("body", "body of again", new String(second.getBody()));
        Check.equal("born time", first.getBornTimestamp(), second.getBornTimestamp());
        Thread.sleep(1500);
        Check.equal("deliveries", 2, inbox.size());
    }
}
