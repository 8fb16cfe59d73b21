import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.HashSet;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load on Kafka. One JVM serves all measurements, so that the client stays compiled.
 *
 * Reads lines of "topic fsync partitions size open lingerMs warmupMs measureMs". Prints "begin" when
 * the measurement begins, and "acknowledged failed p50 p99 p99.9" (microseconds) when it ends.
 */
public class KafkaLoad {
  static final int BATCH_BYTES = 256 * 1024;

  public static void main(String[] args) throws Exception {
    Set<String> topics = new HashSet<>();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
      while (admin.describeCluster().nodes().get().size() < 3) Thread.sleep(200);
      System.out.println("ready");
      for (String line; (line = input.readLine()) != null; ) {
        String[] words = line.split(" ");
        int[] numbers = Arrays.stream(words).skip(2).mapToInt(Integer::parseInt).toArray();
        if (topics.add(words[0])) {
          NewTopic topic = new NewTopic(words[0], numbers[0], (short) 3);
          if (Boolean.parseBoolean(words[1])) topic.configs(Map.of("flush.messages", "1"));
          admin.createTopics(List.of(topic)).all().get();
        }
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", args[0], "acks", "all", "batch.size", BATCH_BYTES, "linger.ms", numbers[3]);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
          new KafkaLoad().run(producer, words[0], numbers[1], numbers[2], numbers[4], numbers[5]);
        }
      }
    }
  }

  /** Counts of latencies in steps of 10 microseconds. Only the producer's network thread writes. */
  final int[] latencies = new int[1_000_000];
  volatile boolean measuring;
  volatile int acknowledged;
  volatile int failed;

  void run(KafkaProducer<byte[], byte[]> producer, String topic, int size, int open, int warmupMs, int measureMs)
      throws Exception {
    byte[] body = new byte[size];
    Arrays.fill(body, (byte) 'x');
    ProducerRecord<byte[], byte[]> record = new ProducerRecord<>(topic, body);
    Semaphore slots = new Semaphore(open);
    producer.send(record).get();
    sendFor(warmupMs, producer, record, slots);
    System.out.println("begin");
    measuring = true;
    sendFor(measureMs, producer, record, slots);
    measuring = false;
    producer.flush();
    System.out.println(
        acknowledged + " " + failed + " " + percentile(0.5) + " " + percentile(0.99) + " " + percentile(0.999));
  }

  void sendFor(int ms, KafkaProducer<byte[], byte[]> producer, ProducerRecord<byte[], byte[]> record, Semaphore slots)
      throws InterruptedException {
    for (long end = System.nanoTime() + ms * 1_000_000L; System.nanoTime() < end; ) {
      slots.acquire();
      long began = System.nanoTime();
      producer.send(record, (metadata, error) -> {
        if (error != null) failed++;
        else if (measuring) {
          acknowledged++;
          latencies[(int) Math.min(latencies.length - 1, (System.nanoTime() - began) / 10_000)]++;
        }
        slots.release();
      });
    }
  }

  int percentile(double share) {
    int step = 0;
    for (long seen = latencies[0]; seen < share * acknowledged; ) seen += latencies[++step];
    return step * 10;
  }
}
