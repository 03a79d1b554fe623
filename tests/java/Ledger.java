import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ElectionNotNeededException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * The exactly-once applications of a ledger. tests/tests/long/consistent/applications.rs describes their topics and the commands.
 * Prints "done" after each line of input, and ends if an application fails or a command takes too long.
 */
public class Ledger {
    private static final int PRODUCERS = 4;
    private static final int ACCOUNTS = 100;
    private static final int ONE_ABORT_IN = 10;
    private static final long LEADER_CHANGE_INTERVAL_MS = 1_500;
    private static final long COMMAND_DEADLINE_MS = 120_000;

    private final String bootstrap;
    private final String name;
    private final String site;
    private final AtomicInteger transfers = new AtomicInteger();
    private final AtomicInteger leaderChanges = new AtomicInteger();
    private final Queue<String> acknowledged = new ConcurrentLinkedQueue<>();
    private final List<Thread> load = new ArrayList<>();
    private final Thread receipts;
    private final KafkaStreams balances;
    private volatile boolean hasLoad = true;
    private volatile boolean isRunning = true;

    private static Ledger current;

    private interface Work {
        void run() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        // Nobody reads the output between two commands, so a log there would block the applications.
        PrintStream responses = System.out;
        System.setOut(System.err);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            System.err.println("command: " + line);
            String[] words = line.split(" ");
            Thread command = spawn(() -> execute(words));
            command.join(COMMAND_DEADLINE_MS);
            if (command.isAlive()) fail(new IllegalStateException("too slow: " + line));
            responses.println("done");
        }
        Runtime.getRuntime().halt(0);
    }

    private static void execute(String[] words) throws Exception {
        switch (words[0]) {
            case "start" -> current = new Ledger(words[1], words[2], words[3]);
            case "change-leaders" -> current.load.add(spawn(current::changeLeaders));
            case "await-transfers" -> awaitMore(current.acknowledged::size, words[1]);
            case "await-leader-changes" -> awaitMore(current.leaderChanges::get, words[1]);
            case "stop-load" -> current.stopLoad(Path.of(words[1]));
            case "stop" -> current.stop();
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    private Ledger(String bootstrap, String name, String site) throws Exception {
        this.bootstrap = bootstrap;
        this.name = name;
        this.site = site;
        receipts = spawn(this::writeReceipts);
        balances = startBalances();
        for (int number = 0; number < PRODUCERS; number++) {
            String id = name + "-transfers-" + number;
            load.add(spawn(() -> writeTransfers(id)));
        }
    }

    private void writeTransfers(String transactionalId) throws Exception {
        var random = ThreadLocalRandom.current();
        try (var producer = producer(transactionalId, "lz4")) {
            while (hasLoad) {
                boolean commits = random.nextInt(ONE_ABORT_IN) != 0;
                var debits = new ArrayList<ProducerRecord<String, String>>();
                var credits = new ArrayList<ProducerRecord<String, String>>();
                for (int count = random.nextInt(1, 4); count > 0; count--) {
                    // The debits visit all accounts in turn, so any ACCOUNTS transfers in a row reveal each wrong state.
                    int number = commits ? transfers.getAndIncrement() : 0;
                    String id = commits ? site + "-" + number : "aborted";
                    int amount = random.nextInt(1, 1_000_000);
                    debits.add(record("debits", id, number % ACCOUNTS + " " + -amount));
                    credits.add(record("credits", id, random.nextInt(ACCOUNTS) + " " + amount));
                }
                // The pause lets the transactions of the producers overlap in each partition.
                Work transfer = () -> {
                    debits.forEach(producer::send);
                    producer.flush();
                    Thread.sleep(random.nextInt(40));
                    credits.forEach(producer::send);
                };
                boolean isCommitted = transact(producer, commits, transfer);
                while (commits && !isCommitted) isCommitted = transact(producer, true, transfer);
                if (isCommitted) debits.forEach(debit -> acknowledged.add(debit.key() + " " + System.currentTimeMillis()));
                Thread.sleep(random.nextInt(40));
            }
        }
    }

    private void writeReceipts() throws Exception {
        var properties = new HashMap<String, Object>(groupProperties());
        properties.put("group.id", name + "-service");
        properties.put("isolation.level", "read_committed");
        properties.put("enable.auto.commit", "false");
        properties.put("auto.offset.reset", "earliest");
        try (var producer = producer(name + "-service", "none");
                var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(name + "-credits"));
            while (isRunning) {
                var credits = consumer.poll(Duration.ofMillis(100));
                if (credits.isEmpty()) continue;
                boolean isCommitted = transact(producer, ThreadLocalRandom.current().nextInt(ONE_ABORT_IN) != 0, () -> {
                    credits.forEach(credit -> producer.send(record("receipts", credit.key(), site)));
                    producer.sendOffsetsToTransaction(credits.nextOffsets(), consumer.groupMetadata());
                });
                if (!isCommitted) {
                    credits.partitions().forEach(partition -> consumer.seek(partition, credits.records(partition).get(0).offset()));
                }
                Thread.sleep(50);
            }
        }
    }

    private KafkaStreams startBalances() throws Exception {
        var properties = new Properties();
        properties.putAll(groupProperties());
        properties.put("application.id", name + "-streams");
        properties.put("state.dir", Files.createTempDirectory("state").toString());
        properties.put("processing.guarantee", "exactly_once_v2");
        properties.put("num.stream.threads", "2");
        properties.put("default.key.serde", Serdes.StringSerde.class);
        properties.put("default.value.serde", Serdes.StringSerde.class);
        // A busy machine can exceed the default of 10 s.
        properties.put("transaction.timeout.ms", "60000");

        var builder = new StreamsBuilder();
        builder.<String, String>stream(List.of(name + "-debits", name + "-credits"))
                .selectKey((id, entry) -> entry.split(" ")[0])
                .mapValues(entry -> entry.split(" ")[1])
                .groupByKey(Grouped.as("sums"))
                .reduce(
                        (sum, amount) -> Long.toString(Long.parseLong(sum) + Long.parseLong(amount)),
                        Materialized.as(Stores.inMemoryKeyValueStore("sums")))
                .toStream()
                .to(name + "-balances");
        var streams = new KafkaStreams(builder.build(), properties);
        streams.setUncaughtExceptionHandler(error -> {
            fail(error);
            return null;
        });
        streams.start();
        return streams;
    }

    /** Gives random partitions of the ledger and of both kinds of coordinators to other brokers, in turns. */
    private void changeLeaders() throws Exception {
        var topics = new ArrayList<>(List.of("__consumer_offsets", "__transaction_state"));
        try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
            admin.listTopics().names().get().stream().filter(topic -> topic.startsWith(name + "-")).forEach(topics::add);
            Collections.shuffle(topics);
            for (int turn = 0; hasLoad; turn++) {
                String topic = topics.get(turn % topics.size());
                var partitions = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
                var chosen = partitions.get(ThreadLocalRandom.current().nextInt(partitions.size()));
                var partition = new TopicPartition(topic, chosen.partition());
                var replicas = new ArrayList<>(chosen.replicas().stream().map(Node::id).toList());
                Collections.rotate(replicas, -1 - replicas.indexOf(chosen.leader().id()));
                admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(replicas)))).all().get();
                var refusal = admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).partitions().get().get(partition);
                // The controller can be quicker with that election.
                if (refusal.isEmpty() || refusal.get() instanceof ElectionNotNeededException) leaderChanges.incrementAndGet();
                System.err.println("leader of " + partition + ": " + replicas.get(0) + ", refusal: " + refusal);
                for (long slept = 0; slept < LEADER_CHANGE_INTERVAL_MS && hasLoad; slept += 50) Thread.sleep(50);
            }
        }
    }

    private void stopLoad(Path file) throws Exception {
        hasLoad = false;
        for (Thread thread : load) thread.join();
        Files.write(file, acknowledged);
    }

    private void stop() throws Exception {
        isRunning = false;
        balances.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        receipts.join();
    }

    /** Returns whether the transaction is committed. If its outcome is unknown, the abort fails too. */
    private static boolean transact(KafkaProducer<String, String> producer, boolean commits, Work work) throws Exception {
        producer.beginTransaction();
        try {
            work.run();
            producer.flush();
            if (commits) {
                producer.commitTransaction();
                return true;
            }
        } catch (KafkaException error) {
            error.printStackTrace();
        }
        producer.abortTransaction();
        return false;
    }

    private KafkaProducer<String, String> producer(String transactionalId, String codec) {
        Map<String, Object> properties =
                Map.of("bootstrap.servers", bootstrap, "transactional.id", transactionalId, "compression.type", codec);
        var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    private Map<String, Object> groupProperties() {
        return Map.of("bootstrap.servers", bootstrap, "session.timeout.ms", "10000", "heartbeat.interval.ms", "500");
    }

    private ProducerRecord<String, String> record(String topic, String key, String value) {
        return new ProducerRecord<>(name + "-" + topic, key, value);
    }

    private static void awaitMore(IntSupplier count, String more) throws InterruptedException {
        int goal = count.getAsInt() + Integer.parseInt(more);
        while (count.getAsInt() < goal) Thread.sleep(10);
    }

    private static Thread spawn(Work work) {
        var thread = new Thread(() -> {
            try {
                work.run();
            } catch (Throwable error) {
                fail(error);
            }
        });
        thread.start();
        return thread;
    }

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
