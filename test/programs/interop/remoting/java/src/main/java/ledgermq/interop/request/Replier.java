package ledgermq.interop.request;

import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.MessageExt;

/** A consumer that replies to each message with "re: " and its body. */
final class Replier {
    private Replier() { }

    /** Returns when it is known to be consuming. */
    static void start(Kit kit, String topic) throws Exception {
        DefaultMQProducer responses = kit.producer();
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            inbox.addAll(messages, "replier");
            for (MessageExt message : messages) {
                if (message.getProperty("CORRELATION_ID") != null) {
                    try {
                        responses.send(MessageUtil.createReplyMessage(message, Kit.bytes("re: " + new String(message.getBody()))), 3000);
                    } catch (Exception e) {
                        return ConsumeConcurrentlyStatus.RECONSUME_LATER;
                    }
                }
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        kit.send(kit.producer(), topic, "a", "warm");
        inbox.await(1, 30);
    }
}
