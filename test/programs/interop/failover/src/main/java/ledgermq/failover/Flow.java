package ledgermq.failover;

import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/** Numbered messages from one sender to one push consumer, and what both of them noticed. */
final class Flow {
    /** Sends a number; false or an exception: it failed. */
    interface Send {
        boolean run(int number) throws Exception;
    }

    private final String topic;
    private final boolean isOrdered;
    private final int pauseMs;
    private final Send send;
    private final BitSet acknowledged = new BitSet();
    private final BitSet received = new BitSet();
    /** Longest send of each interval between two marks, in ms; the same for silences. */
    private final List<Long> longestSends = new ArrayList<>(List.of(0L));
    private final List<Long> longestSilences = new ArrayList<>(List.of(0L));
    /** The same for the time from a send to its delivery. */
    private final List<Long> longestDeliveries = new ArrayList<>(List.of(0L));
    private final Thread sender = new Thread(this::sendAll);
    private final DefaultMQPushConsumer consumer;
    private volatile boolean sends = true;
    private int failed;
    private String failure = "";
    private int repeated;
    private int disorders;
    private int last = -1;
    private long heardMs;

    Flow(String topic, boolean isOrdered, int pauseMs, Send send) {
        this.topic = topic;
        this.isOrdered = isOrdered;
        this.pauseMs = pauseMs;
        this.send = send;
        consumer = new DefaultMQPushConsumer(null, topic + "Consumer", Main.account);
    }

    /** Returns when the first message has arrived. */
    void start(String nameServers) throws Exception {
        Main.configure(consumer, nameServers);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        if (isOrdered) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                messages.forEach(this::heard);
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(this::heard);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        sender.start();
        while (isSilent()) Thread.sleep(20);
    }

    private synchronized boolean isSilent() {
        return heardMs == 0;
    }

    private void sendAll() {
        for (int number = 0; sends; number += 1) {
            while (!attempt(number) && sends) pause();
            pause();
        }
    }

    private void pause() {
        try {
            Thread.sleep(pauseMs);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private boolean attempt(int number) {
        long beganMs = nowMs();
        boolean isStored = false;
        String reason = "status";
        try {
            isStored = send.run(number);
        } catch (Exception exception) {
            reason = String.valueOf(exception.getMessage());
        }
        synchronized (this) {
            longest(longestSends, nowMs() - beganMs);
            if (isStored) acknowledged.set(number);
            else {
                failed += 1;
                failure = reason;
            }
        }
        return isStored;
    }

    private synchronized void heard(MessageExt message) {
        int number = Integer.parseInt(new String(message.getBody()));
        long nowMs = nowMs();
        if (heardMs != 0 && sends) longest(longestSilences, nowMs - heardMs);
        heardMs = nowMs;
        longest(longestDeliveries, System.currentTimeMillis() - message.getBornTimestamp());
        if (received.get(number)) repeated += 1;
        else if (isOrdered && number < last) disorders += 1;
        received.set(number);
        last = Math.max(last, number);
    }

    private static void longest(List<Long> values, long ms) {
        int at = values.size() - 1;
        values.set(at, Math.max(values.get(at), ms));
    }

    synchronized void mark() {
        longestSends.add(0L);
        longestSilences.add(0L);
        longestDeliveries.add(0L);
    }

    void drain() throws InterruptedException {
        sends = false;
        sender.join();
    }

    /** Commits the consumer's offsets. */
    void close() {
        consumer.shutdown();
    }

    synchronized int missing() {
        BitSet missing = (BitSet) acknowledged.clone();
        missing.andNot(received);
        return missing.cardinality();
    }

    synchronized String result() {
        return "{\"topic\":\"" + topic + "\",\"sent\":" + acknowledged.cardinality() + ",\"failed\":" + failed + ",\"missing\":" + missing()
            + ",\"repeated\":" + repeated + ",\"disorders\":" + disorders + ",\"sendsMs\":" + longestSends + ",\"silencesMs\":"
            + longestSilences + ",\"deliveriesMs\":" + longestDeliveries + ",\"failure\":\"" + failure.replaceAll("[^ -~]|[\"\\\\]", " ") + "\"}";
    }

    private static long nowMs() {
        return System.nanoTime() / 1_000_000;
    }
}
