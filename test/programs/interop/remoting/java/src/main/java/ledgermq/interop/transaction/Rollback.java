package ledgermq.interop.transaction;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;

/** A rolled back message is never delivered, nor checked. */
public final class Rollback implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        ScriptedListener listener = new ScriptedListener(LocalTransactionState.ROLLBACK_MESSAGE, LocalTransactionState.COMMIT_MESSAGE);
        TransactionMQProducer producer = kit.transactionProducer(listener);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        for (int i = 0; i < 5; i++) {
            Kit.sent(producer.sendMessageInTransaction(new Message(topic, "a", "k" + i, Kit.bytes("x")), null));
        }
        kit.send(producer, topic, "a", "plain");
        inbox.await(1, 25);
        Thread.sleep(45_000);
        Check.equal("keys delivered", java.util.List.of("plain"), inbox.keys());
        kit.checkStored(topic, 1);
        Check.equal("times asked back", 0, listener.asked.size());
    }
}
