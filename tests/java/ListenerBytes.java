import com.sun.tools.attach.VirtualMachine;
import java.util.ArrayList;
import java.util.List;
import javax.management.MBeanServerConnection;
import javax.management.ObjectName;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/**
 * Usage: ListenerBytes PID LISTENER...
 *
 * <p>For each byte of input, prints how many bytes these listeners of a broker have received and sent so far.
 */
public final class ListenerBytes {
    public static void main(String[] args) throws Exception {
        JMXServiceURL address = new JMXServiceURL(VirtualMachine.attach(args[0]).startLocalManagementAgent());
        MBeanServerConnection broker = JMXConnectorFactory.connect(address).getMBeanServerConnection();
        // A query visits the metrics of all partitions, so it is made only once.
        List<ObjectName> threads = new ArrayList<>();
        for (int index = 1; index < args.length; index++) {
            String pattern = "kafka.server:type=socket-server-metrics,networkProcessor=*,listener=" + args[index];
            if (!threads.addAll(broker.queryNames(new ObjectName(pattern), null))) {
                throw new IllegalArgumentException("the broker has no listener " + args[index]);
            }
        }
        while (System.in.read() >= 0) {
            long bytes = 0;
            for (ObjectName thread : threads) {
                for (String counter : List.of("incoming-byte-total", "outgoing-byte-total")) {
                    bytes += ((Number) broker.getAttribute(thread, counter)).longValue();
                }
            }
            System.out.println(bytes);
        }
    }
}
