import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends the words of each input line to the partitions in turn, and then prints "acknowledged". The records are those of
 * tests/src/sites/records.rs. Arguments: bootstrap address and topic.
 */
public class LineProducer {
    public static void main(String[] args) throws Exception {
        Map<String, Object> properties = Map.of("bootstrap.servers", args[0], "compression.type", "gzip");
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            int partitions = producer.partitionsFor(args[1]).size();
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                var sent = new ArrayList<Future<?>>();
                for (String id : line.split(" ")) {
                    var record = new ProducerRecord<>(args[1], sent.size() % partitions, id, id);
                    record.headers().add("trace", id.getBytes(UTF_8)).add("trace", null);
                    sent.add(producer.send(record));
                }
                for (var result : sent) {
                    result.get();
                }
                System.out.println("acknowledged");
            }
        }
    }
}
