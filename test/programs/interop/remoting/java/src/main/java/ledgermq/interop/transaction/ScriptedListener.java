package ledgermq.interop.transaction;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Returns one state for the local transaction, and another for each transaction check. */
final class ScriptedListener implements TransactionListener {
    final List<MessageExt> asked = Collections.synchronizedList(new ArrayList<>());
    private final LocalTransactionState first;
    private final LocalTransactionState[] later;

    ScriptedListener(LocalTransactionState first, LocalTransactionState... later) {
        this.first = first;
        this.later = later;
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return first;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        asked.add(message);
        return later[Math.min(asked.size(), later.length) - 1];
    }
}
