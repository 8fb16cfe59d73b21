import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/**
 * Load by RocketMQ's Java clients, for bench/scenarios/grpc.ts: {@code Load PROXY NAME_SERVER TOPIC BYTES}. Each line of the
 * input, {@code send|receive|remoting THREADS SECONDS}, is answered by the messages a second, the median time
 * of a call in ms, the number of failed calls, and the number of all messages, including those of the warm-up.
 */
public final class Load {
    private static final long WARMUP_NANOS = Duration.ofSeconds(2).toNanos();
    private static final int BATCH = 32;

    /** Reports each message by itself: the threads end their batches together, so whole batches would count in steps. */
    private interface Call {
        void run(Runnable done) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        String topic = args[2];
        byte[] body = new byte[Integer.parseInt(args[3])];
        Arrays.fill(body, (byte) 'x');
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration configuration =
            ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false).build();
        Producer producer =
            provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        SimpleConsumer consumer = provider.newSimpleConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup("LoadReaders")
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .build();
        DefaultMQProducer remoting = new DefaultMQProducer("LoadSenders");
        remoting.setNamesrvAddr(args[1]);
        remoting.start();
        Map<String, Call> calls = Map.of(
            "send", done -> {
                producer.send(provider.newMessageBuilder().setTopic(topic).setBody(body).build());
                done.run();
            },
            "remoting", done -> {
                remoting.send(new Message(topic, body));
                done.run();
            },
            "receive", done -> {
                for (MessageView message : consumer.receive(BATCH, Duration.ofMinutes(1))) {
                    consumer.ack(message);
                    done.run();
                }
            });
        System.out.println("ready");
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            measure(calls.get(words[0]), Integer.parseInt(words[1]), Integer.parseInt(words[2]));
        }
        System.exit(0);
    }

    private static void measure(Call call, int threads, int seconds) throws InterruptedException {
        AtomicLong messages = new AtomicLong();
        AtomicLong all = new AtomicLong();
        AtomicLong failed = new AtomicLong();
        ConcurrentLinkedQueue<Long> times = new ConcurrentLinkedQueue<>();
        long from = System.nanoTime() + WARMUP_NANOS;
        long to = from + Duration.ofSeconds(seconds).toNanos();
        Runnable done = () -> {
            long now = System.nanoTime();
            all.incrementAndGet();
            if (now >= from && now < to) messages.incrementAndGet();
        };
        Thread[] running = new Thread[threads];
        for (int i = 0; i < threads; i++) {
            running[i] = new Thread(() -> {
                for (long start; (start = System.nanoTime()) < to; ) {
                    try {
                        call.run(done);
                    } catch (Exception error) {
                        if (failed.getAndIncrement() == 0) System.err.println(error);
                    }
                    long end = System.nanoTime();
                    if (end >= from && end < to) times.add(end - start);
                }
            });
            running[i].start();
        }
        for (Thread thread : running) thread.join();
        long[] sorted = times.stream().mapToLong(Long::longValue).sorted().toArray();
        double medianMs = sorted.length == 0 ? 0 : sorted[sorted.length / 2] / 1e6;
        System.out.println(messages.get() / seconds + " " + medianMs + " " + failed.get() + " " + all.get());
    }
}
