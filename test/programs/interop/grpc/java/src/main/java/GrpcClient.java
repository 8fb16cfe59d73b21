import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/** RocketMQ's Java client, by the commands that ../program.ts describes. */
public final class GrpcClient {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();

    public static void main(String[] args) throws Exception {
        ClientConfiguration configuration =
            ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false).build();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        if (args[1].equals("send")) {
            send(configuration, args[2], input);
        } else if (args[1].equals("push")) {
            push(configuration, args[2], args[3], input);
        } else if (args[1].equals("lite")) {
            lite(configuration, args[2], args[3], input);
        } else {
            simple(configuration, args[2], args[3], input);
        }
        System.exit(0);
    }

    private static void send(ClientConfiguration configuration, String topic, BufferedReader input) throws Exception {
        Producer producer = PROVIDER.newProducerBuilder()
            .setClientConfiguration(configuration)
            .setTopics(topic)
            .setTransactionChecker(message -> TransactionResolution.COMMIT)
            .build();
        say("ready");
        for (String line; (line = input.readLine()) != null; ) {
            String[] addressed = line.split(" ", 2);
            String[] parts = addressed[1].split(" ");
            long start = System.nanoTime();
            String problem = "";
            try {
                sendOne(producer, addressed[0], parts);
            } catch (Exception error) {
                problem = " " + error.toString().replace('\n', ' ');
            }
            long tookMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start);
            say((problem.isEmpty() ? "sent " : "failed ") + parts[0] + " " + tookMs + problem);
        }
        producer.close();
    }

    private static void sendOne(Producer producer, String topic, String[] parts) throws Exception {
        MessageBuilder message =
            PROVIDER.newMessageBuilder().setTopic(topic).setBody(parts[0].getBytes(StandardCharsets.UTF_8));
        String value = parts.length == 1 ? "" : parts[2];
        switch (parts.length == 1 ? "" : parts[1]) {
            case "group":
                message.setMessageGroup(value);
                break;
            case "delay":
                message.setDeliveryTimestamp(System.currentTimeMillis() + 1_000 * Long.parseLong(value));
                break;
            case "priority":
                message.setPriority(Integer.parseInt(value));
                break;
            case "lite":
                message.setLiteTopic(value);
                break;
            case "end":
                Transaction transaction = producer.beginTransaction();
                producer.send(message.build(), transaction);
                if (value.equals("commit")) transaction.commit();
                if (value.equals("rollback")) transaction.rollback();
                return;
            default:
        }
        producer.send(message.build());
    }

    private static void push(ClientConfiguration configuration, String group, String topic, BufferedReader input)
        throws Exception {
        Set<String> refused = ConcurrentHashMap.newKeySet();
        PushConsumer consumer = PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                String body = text(message);
                boolean isRefused = body.endsWith("!") && refused.add(body);
                say((isRefused ? "refused " : "got ") + body);
                return isRefused ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
            })
            .build();
        say("ready");
        while (input.readLine() != null) continue;
        consumer.close();
    }

    private static void lite(ClientConfiguration configuration, String group, String topic, BufferedReader input)
        throws Exception {
        LitePushConsumer consumer = PROVIDER.newLitePushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(group)
            .bindTopic(topic)
            .setMessageListener(message -> {
                say("got " + text(message));
                return ConsumeResult.SUCCESS;
            })
            .build();
        consumer.subscribeLite("a");
        say("ready");
        while (input.readLine() != null) continue;
        consumer.close();
    }

    private static void simple(ClientConfiguration configuration, String group, String topic, BufferedReader input)
        throws Exception {
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .build();
        say("ready");
        Thread receiving = new Thread(() -> {
            while (true) {
                try {
                    for (MessageView message : consumer.receive(16, Duration.ofSeconds(30))) {
                        consumer.ack(message);
                        say("got " + text(message));
                    }
                } catch (Exception error) {
                    say("problem " + error.toString().replace('\n', ' '));
                    LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(200));
                }
            }
        });
        receiving.setDaemon(true);
        receiving.start();
        while (input.readLine() != null) continue;
        consumer.close();
    }

    private static String text(MessageView message) {
        return StandardCharsets.UTF_8.decode(message.getBody().duplicate()).toString();
    }

    private static synchronized void say(String line) {
        System.out.println(line);
        System.out.flush();
    }

    private GrpcClient() {}
}
