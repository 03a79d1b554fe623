import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Usage: TransactionLoad BOOTSTRAP GROUP INPUT_TOPIC
 *
 * <p>For each line "TOPIC TRANSACTIONS RECORDS_EACH VALUE_BYTES INTERVAL_NS", four producers commit those transactions, each at its
 * time or as soon as possible after it. Then the program prints "done". Each transaction writes to all partitions of the topic, and
 * commits offset 1 of the input for the group. The timestamp of a record is the start of its transaction.
 */
public class TransactionLoad {
    private static final int PRODUCERS = 4;

    public static void main(String[] args) throws Exception {
        // Nobody reads the output between two lines, so a log there would block the producers.
        PrintStream responses = System.out;
        System.setOut(System.err);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Map<String, Object> ofConsumer = Map.of("bootstrap.servers", args[0], "group.id", args[1]);
        var group = new KafkaConsumer<>(ofConsumer, new ByteArrayDeserializer(), new ByteArrayDeserializer()).groupMetadata();
        var offsets = Map.of(new TopicPartition(args[2], 0), new OffsetAndMetadata(1));
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        for (int number = 0; number < PRODUCERS; number++) {
            Map<String, Object> properties =
                    Map.of("bootstrap.servers", args[0], "transactional.id", "load-" + number, "batch.size", 128 << 10);
            producers.add(new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer()));
        }
        producers.forEach(KafkaProducer::initTransactions);

        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            String topic = words[0];
            long transactions = Long.parseLong(words[1]);
            int records = Integer.parseInt(words[2]);
            byte[] value = new byte[Integer.parseInt(words[3])];
            new Random(1).nextBytes(value);
            long interval = Long.parseLong(words[4]);
            int partitions = producers.get(0).partitionsFor(topic).size();
            long start = System.nanoTime();
            var next = new AtomicLong();
            var threads = producers.stream().map(producer -> new Thread(() -> {
                for (long number = next.getAndIncrement(); number < transactions; number = next.getAndIncrement()) {
                    long due = start + number * interval;
                    while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
                    long now = System.currentTimeMillis();
                    producer.beginTransaction();
                    for (int index = 0; index < records; index++) {
                        byte[] key = Long.toString(number * records + index).getBytes();
                        producer.send(new ProducerRecord<>(topic, index % partitions, now, key, value));
                    }
                    producer.sendOffsetsToTransaction(offsets, group);
                    producer.commitTransaction();
                }
            })).toList();
            threads.forEach(Thread::start);
            for (Thread thread : threads) thread.join();
            responses.println("done");
        }
        Runtime.getRuntime().halt(0);
    }
}
