package ledgermq.interop.transaction;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** A half message is checked after transactionTimeOut; the producer's late commit delivers it. The limit assumes transactionCheckInterval=30000. */
public final class CheckBackCommit implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        ScriptedListener listener = new ScriptedListener(LocalTransactionState.UNKNOW, LocalTransactionState.COMMIT_MESSAGE);
        TransactionMQProducer producer = kit.transactionProducer(listener);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        Message message = new Message(topic, "a", "doubtful", Kit.bytes("body"));
        message.putUserProperty("colour", "green");
        var result = Kit.sent(producer.sendMessageInTransaction(message, null));
        long start = System.currentTimeMillis();
        Check.eventually("the broker to ask back", 100, () -> !listener.asked.isEmpty());
        kit.note("asked back after %d ms", System.currentTimeMillis() - start);
        MessageExt asked = listener.asked.get(0);
        Check.equal("key of the message asked about", "doubtful", asked.getKeys());
        Check.equal("its topic", topic, asked.getTopic());
        Check.equal("its body", "body", new String(asked.getBody()));
        Check.equal("its user property", "green", asked.getUserProperty("colour"));
        Check.equal("its unique key", result.getMsgId(), asked.getProperty("UNIQ_KEY"));
        Check.equal("its transaction id", result.getMsgId(), asked.getTransactionId());
        inbox.awaitExactlyOnce(java.util.List.of("doubtful"), 20);
        kit.checkStored(topic, 1);
        Check.equal("times asked back", 1, listener.asked.size());
    }
}
