package ledgermq.lite;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Runs all scenarios against a proxy and prints TAP. */
public final class Main {
    private static final String PARENT = "LiteParent";
    private static final long PATIENCE_MS = 60_000;
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private final ClientConfiguration configuration;
    private final Producer producer;

    interface Scenario {
        void run() throws Exception;
    }

    private Main(String endpoint) throws Exception {
        configuration = ClientConfiguration.newBuilder()
            .setEndpoints(endpoint)
            .enableSsl(false)
            .setRequestTimeout(Duration.ofSeconds(10))
            .build();
        producer = PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(PARENT).build();
    }

    public static void main(String[] args) throws Exception {
        Main main = new Main(args[0]);
        Map<String, Scenario> scenarios = new LinkedHashMap<>();
        scenarios.put("a push consumer gets what it subscribes to, and goes on where it was", main::push);
        scenarios.put("a message that failed comes again soon", main::retried);
        scenarios.put("a message that always fails leaves its lite topic", main::dead);
        scenarios.put("a simple consumer acknowledges and changes the invisible time", main::simple);
        scenarios.put("an exclusive lite topic goes to the last subscriber, within the quota", main::exclusive);
        scenarios.put("a killed leader costs no message, subscription or progress", () -> main.failover(args[1]));
        if (args.length > 2) scenarios.keySet().removeIf(name -> !name.contains(args[2]));
        boolean passed = true;
        int number = 0;
        System.out.println("TAP version 13");
        for (Map.Entry<String, Scenario> scenario : scenarios.entrySet()) {
            number += 1;
            String problem = null;
            try {
                scenario.getValue().run();
            } catch (Exception | AssertionError error) {
                problem = error.toString();
                passed = false;
            }
            System.out.println((problem == null ? "ok " : "not ok ") + number + " - " + scenario.getKey());
            if (problem != null) System.out.println("# " + problem.replace("\n", "\n# "));
        }
        System.out.println("1.." + number);
        main.producer.close();
        System.exit(passed ? 0 : 1);
    }

    private void push() throws Exception {
        send("order-a", "a", 5);
        List<String> seen = list();
        try (LitePushConsumer consumer = consumer("LiteOrder", collect(seen))) {
            consumer.subscribeLite("order-a");
            until(() -> seen.size() >= 5, seen);
            consumer.unsubscribeLite("order-a");
            send("order-a", "b", 3);
            consumer.subscribeLite("order-b");
            send("order-b", "c", 1);
            until(() -> seen.contains("c0"), seen);
            equal(6, seen.size(), "nothing of the other");
            consumer.subscribeLite("order-a");
            until(() -> seen.size() >= 9, seen);
            Thread.sleep(500);
            equal(9, seen.size(), "each once");
        }
        List<String> tail = list();
        try (LitePushConsumer consumer = consumer("LiteOrder", collect(tail))) {
            consumer.subscribeLite("order-a", OffsetOption.ofTailN(2));
            until(() -> tail.size() >= 2, tail);
            equal(List.of("b1", "b2"), tail.stream().sorted().collect(Collectors.toList()), "the last two");
        }
    }

    private void retried() throws Exception {
        List<String> seen = list();
        try (LitePushConsumer consumer = consumer("LiteRetry", message -> {
                seen.add(text(message) + message.getDeliveryAttempt());
                return message.getDeliveryAttempt() == 1 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
            })) {
            consumer.subscribeLite("retry");
            send("retry", "r", 1);
            long began = System.nanoTime();
            until(() -> seen.size() >= 2, seen);
            long tookMs = (System.nanoTime() - began) / 1_000_000;
            equal(List.of("r01", "r02"), seen, "both attempts");
            if (tookMs > 20_000) throw new AssertionError("it came again after " + tookMs + " ms");
        }
    }

    private void dead() throws Exception {
        List<String> seen = list();
        try (LitePushConsumer consumer = consumer("LiteDead", message -> {
                seen.add(text(message));
                return text(message).equals("x0") ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
            })) {
            consumer.subscribeLite("dead");
            send("dead", "x", 1);
            until(() -> seen.size() >= 3, seen);
            send("dead", "y", 1);
            until(() -> seen.contains("y0"), seen);
            equal(3L, seen.stream().filter("x0"::equals).count(), "attempts");
        }
    }

    private void simple() throws Exception {
        send("simple", "s", 3);
        try (LiteSimpleConsumer consumer = PROVIDER.newLiteSimpleConsumerBuilder()
                .setClientConfiguration(configuration)
                .setConsumerGroup("LiteSimple")
                .bindTopic(PARENT)
                .setAwaitDuration(Duration.ofSeconds(5))
                .build()) {
            consumer.subscribeLite("simple");
            List<MessageView> first = receive(consumer);
            equal(List.of("s0", "s1", "s2"), texts(first), "in order");
            consumer.ack(first.get(0));
            consumer.ack(first.get(1));
            consumer.changeInvisibleDuration(first.get(2), Duration.ofSeconds(1));
            List<MessageView> again = receive(consumer);
            equal(List.of("s2"), texts(again), "what was not acknowledged");
            consumer.ack(again.get(0));
            equal(0, consumer.receive(3, Duration.ofSeconds(10)).size(), "what is left");
        }
    }

    private void exclusive() throws Exception {
        List<String> one = list();
        List<String> two = list();
        try (LitePushConsumer first = consumer("LiteExclusive", collect(one));
             LitePushConsumer second = consumer("LiteExclusive", collect(two))) {
            first.subscribeLite("exclusive");
            send("exclusive", "a", 1);
            until(() -> one.size() == 1, one);
            second.subscribeLite("exclusive");
            until(() -> first.getLiteTopicSet().isEmpty(), one);
            send("exclusive", "b", 1);
            until(() -> two.size() == 1, two);
            equal(List.of("b0"), two, "what the second gets");
            second.subscribeLite("another");
            try {
                second.subscribeLite("too-many");
                throw new AssertionError("the quota of 2 does not count");
            } catch (org.apache.rocketmq.client.apis.ClientException expected) {
                equal(2, second.getLiteTopicSet().size(), "subscriptions");
            }
        }
    }

    private void failover(String kill) throws Exception {
        List<String> seen = list();
        try (LitePushConsumer consumer = consumer("LiteFailover", collect(seen))) {
            consumer.subscribeLite("failover-a");
            consumer.subscribeLite("failover-b");
            send("failover-a", "a", 20);
            until(() -> seen.size() >= 10, seen);
            int status = new ProcessBuilder("sh", "-c", kill).inheritIO().redirectOutput(ProcessBuilder.Redirect.DISCARD).start().waitFor();
            equal(0, status, "exit status of the kill");
            send("failover-a", "b", 20);
            send("failover-b", "c", 20);
            until(() -> seen.size() >= 60, seen);
            Thread.sleep(1_000);
            equal(60, seen.size(), "each once");
            equal(60L, seen.stream().distinct().count(), "different ones");
        }
    }

    private LitePushConsumer consumer(String group, MessageListener listener) throws Exception {
        return PROVIDER.newLitePushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(group)
            .bindTopic(PARENT)
            .setMessageListener(listener)
            .build();
    }

    private void send(String liteTopic, String name, int count) throws Exception {
        for (int i = 0; i < count; i++) {
            byte[] body = (name + i).getBytes(StandardCharsets.UTF_8);
            producer.send(PROVIDER.newMessageBuilder().setTopic(PARENT).setLiteTopic(liteTopic).setBody(body).build());
        }
    }

    private static List<MessageView> receive(LiteSimpleConsumer consumer) throws Exception {
        for (int i = 0; i < 6; i++) {
            List<MessageView> messages = consumer.receive(3, Duration.ofSeconds(30));
            if (!messages.isEmpty()) return messages;
        }
        return List.of();
    }

    private static MessageListener collect(List<String> seen) {
        return message -> {
            seen.add(text(message));
            return ConsumeResult.SUCCESS;
        };
    }

    private static List<String> list() {
        return Collections.synchronizedList(new ArrayList<>());
    }

    private static String text(MessageView message) {
        return StandardCharsets.UTF_8.decode(message.getBody()).toString();
    }

    private static List<String> texts(List<MessageView> messages) {
        return IntStream.range(0, messages.size()).mapToObj(i -> text(messages.get(i))).collect(Collectors.toList());
    }

    private static void equal(Object wanted, Object found, String what) {
        if (!wanted.equals(found)) throw new AssertionError(what + ": wanted " + wanted + ", found " + found);
    }

    private static void until(Callable<Boolean> condition, Object state) throws Exception {
        long end = System.nanoTime() + PATIENCE_MS * 1_000_000;
        while (!condition.call()) {
            if (System.nanoTime() > end) throw new AssertionError("not within " + PATIENCE_MS + " ms: " + state);
            Thread.sleep(50);
        }
    }
}
