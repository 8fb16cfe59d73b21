package ledgermq.interop.transaction;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;

/** A half message is not in its topic and is not delivered. */
public final class HalfInvisible implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        TransactionMQProducer producer = kit.transactionProducer(new ScriptedListener(LocalTransactionState.UNKNOW, LocalTransactionState.UNKNOW));
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        String key = kit.fresh("key");
        Kit.sent(producer.sendMessageInTransaction(new Message(topic, "a", key, Kit.bytes("x")), null));
        kit.send(producer, topic, "a", "plain");
        inbox.await(1, 25);
        Thread.sleep(4000);
        Check.equal("keys delivered", java.util.List.of("plain"), inbox.keys());
        kit.checkStored(topic, 1);
    }
}
