package ledgermq.interop.failover;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** One producer that sends one message at a time, and records every response. */
public final class Steady {
    public static final class Ack {
        public final String key;
        public final int queue;
        public final long offset;
        public final long atMillis;

        Ack(String key, SendResult result) {
            this.key = key;
            this.queue = result.getMessageQueue().getQueueId();
            this.offset = result.getQueueOffset();
            this.atMillis = System.currentTimeMillis();
        }
    }

    public final List<Ack> acks = Collections.synchronizedList(new ArrayList<>());
    /** The errors of failed sends, with their counts. */
    public final Map<String, Integer> failures = Collections.synchronizedMap(new TreeMap<>());
    private volatile boolean running = true;
    private final Thread thread;

    public Steady(Kit kit, DefaultMQProducer producer, String topic) {
        thread = new Thread(() -> {
            for (int i = 0; running; i++) {
                String key = "k" + i;
                try {
                    SendResult result = producer.send(new Message(topic, "a", key, Kit.bytes("body of " + key)));
                    if (result.getSendStatus() == SendStatus.SEND_OK) {
                        acks.add(new Ack(key, result));
                    } else {
                        failures.merge(String.valueOf(result.getSendStatus()), 1, Integer::sum);
                    }
                    Thread.sleep(2);
                } catch (InterruptedException e) {
                    return;
                } catch (Exception e) {
                    String text = e.getClass().getSimpleName() + ": " + String.valueOf(e.getMessage()).replaceAll("\\s+", " ");
                    failures.merge(text.replaceAll("cost \\[?\\d+\\]?ms|\\d{3,}", "…").replaceAll("Topic: .*", "").trim(), 1, Integer::sum);
                    pause();
                }
            }
        }, "steady");
        thread.setDaemon(true);
        kit.onClose(this::stop);
    }

    private static void pause() {
        try {
            Thread.sleep(20);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    public void start() {
        thread.start();
    }

    public void stop() {
        running = false;
        try {
            thread.join(15_000);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Returns the milliseconds from this moment to the first response that is at least this much later. */
    public long firstAckAfter(long moment) {
        synchronized (acks) {
            return acks.stream().filter(ack -> ack.atMillis >= moment).mapToLong(ack -> ack.atMillis - moment).min().orElse(-1);
        }
    }

    /** The longest time between two responses. */
    public long longestGap() {
        long longest = 0;
        synchronized (acks) {
            for (int i = 1; i < acks.size(); i++) {
                longest = Math.max(longest, acks.get(i).atMillis - acks.get(i - 1).atMillis);
            }
        }
        return longest;
    }

    /** In each queue a later response has a higher offset. */
    public void checkOrder() {
        Map<Integer, Long> last = new HashMap<>();
        for (Ack ack : acks) {
            long before = last.getOrDefault(ack.queue, -1L);
            Check.that(ack.offset > before, "offsets of queue %d to rise after %d, got %d for %s", ack.queue, before, ack.offset, ack.key);
            last.put(ack.queue, ack.offset);
        }
    }

    public void checkNothingMissing(String where, List<String> found) {
        Set<String> missing = new HashSet<>();
        acks.forEach(ack -> missing.add(ack.key));
        missing.removeAll(new HashSet<>(found));
        Check.that(missing.isEmpty(), "every acknowledged message %s; missing %d of %d: %s", where, missing.size(), acks.size(),
            missing.stream().limit(10).collect(java.util.stream.Collectors.toList()));
    }
}
