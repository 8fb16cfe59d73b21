package ledgermq.interop;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.message.MessageExt;

/** The messages delivered to consumers, in order of arrival, with the time. */
public final class Inbox {
    public static final class Item {
        public final MessageExt message;
        public final long atMillis;
        public final String receiver;

        Item(MessageExt message, String receiver) {
            this.message = message;
            this.receiver = receiver;
            this.atMillis = System.currentTimeMillis();
        }
    }

    /**
     * Added to each wait. A starting consumer may skip its second heartbeat while its first holds a lock; the broker then rejects its
     * pulls (SUBSCRIPTION_NOT_LATEST) until the next one, 30 s later. The 5.3.3 client does so often on a busy machine.
     */
    private static final int HEARTBEAT_SECONDS = 35;

    private final List<Item> items = new ArrayList<>();

    public synchronized void add(MessageExt message, String receiver) {
        items.add(new Item(message, receiver));
        notifyAll();
    }

    public void addAll(Collection<MessageExt> messages, String receiver) {
        messages.forEach(message -> add(message, receiver));
    }

    public MessageListenerConcurrently concurrent(String receiver) {
        return (messages, context) -> {
            addAll(messages, receiver);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        };
    }

    public MessageListenerOrderly orderly(String receiver) {
        return (messages, context) -> {
            addAll(messages, receiver);
            return ConsumeOrderlyStatus.SUCCESS;
        };
    }

    public synchronized List<Item> items() {
        return new ArrayList<>(items);
    }

    public synchronized int size() {
        return items.size();
    }

    public List<String> keys() {
        return items().stream().map(item -> item.message.getKeys()).collect(Collectors.toList());
    }

    /** Waits for this many messages; fails with the count that arrived. */
    public synchronized void await(int count, int seconds) throws InterruptedException {
        long end = System.currentTimeMillis() + (seconds + HEARTBEAT_SECONDS) * 1000L;
        while (items.size() < count) {
            long left = end - System.currentTimeMillis();
            if (left <= 0) {
                throw new AssertionError("expected " + count + " consumed messages within " + (seconds + HEARTBEAT_SECONDS) + " s, got " + items.size());
            }
            wait(left);
        }
    }

    /** Waits for the expected keys, then a moment longer for anything that should not arrive. */
    public void awaitExactlyOnce(Collection<String> keys, int seconds) throws InterruptedException {
        try {
            await(keys.size(), seconds);
        } catch (AssertionError shortfall) {
            Check.exactlyOnce("consumed in time", keys, keys());
            throw shortfall;
        }
        Thread.sleep(700);
        Check.exactlyOnce("consumed", keys, keys());
    }
}
