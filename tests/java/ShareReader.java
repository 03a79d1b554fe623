import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Reads and acknowledges at least COUNT records as a member of a share group, and prints their values. Arguments:
 * bootstrap address, group, topic, COUNT, and the group's share.auto.offset.reset.
 */
public class ShareReader {
    public static void main(String[] args) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
            var group = new ConfigResource(ConfigResource.Type.GROUP, args[1]);
            var reset = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", args[4]), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(group, List.of(reset))).all().get();
        }
        Map<String, Object> properties = Map.of("bootstrap.servers", args[0], "group.id", args[1]);
        try (var consumer = new KafkaShareConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            int left = Integer.parseInt(args[3]);
            while (left > 0) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println("value: " + record.value());
                    left--;
                }
            }
            consumer.commitSync();
        }
    }
}
