package ledgermq.interop.transaction;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.TransactionSendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** A committed message is delivered once, with its own topic, key and properties. */
public final class Commit implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        TransactionMQProducer producer = kit.transactionProducer(new ScriptedListener(LocalTransactionState.COMMIT_MESSAGE));
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "a");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        java.util.Map<String, String> ids = new java.util.HashMap<>();
        for (int i = 0; i < 20; i++) {
            Message message = new Message(topic, "a", "k" + i, Kit.bytes("body of k" + i));
            message.putUserProperty("colour", "green");
            TransactionSendResult result = producer.sendMessageInTransaction(message, null);
            Kit.sent(result);
            Check.equal("local state", LocalTransactionState.COMMIT_MESSAGE, result.getLocalTransactionState());
            Check.equal("topic in the result", topic, result.getMessageQueue().getTopic());
            ids.put("k" + i, result.getMsgId());
        }
        inbox.awaitExactlyOnce(ids.keySet(), 25);
        for (Inbox.Item item : inbox.items()) {
            MessageExt message = item.message;
            Check.equal("topic", topic, message.getTopic());
            Check.equal("user property", "green", message.getUserProperty("colour"));
            Check.equal("body", "body of " + message.getKeys(), new String(message.getBody()));
            Check.equal("msgId", ids.get(message.getKeys()), message.getMsgId());
        }
        kit.checkStored(topic, 20);
    }
}
