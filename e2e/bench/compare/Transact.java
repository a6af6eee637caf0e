import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Commits back-to-back transactions, like the workload in transactions.go. It prints
 * each commit latency and the total duration, in nanoseconds.
 *
 * <p>Arguments: brokers, topic, partitions, producers, records per transaction, bytes per
 * record, warm-up transactions, minimum transactions, and minimum duration in milliseconds.
 */
public class Transact {
    record Work(String topic, int partitions, int records, byte[] value) {}

    public static void main(String[] args) throws Exception {
        byte[] value = new byte[Integer.parseInt(args[5])];
        ThreadLocalRandom.current().nextBytes(value);
        Work work = new Work(args[1], Integer.parseInt(args[2]), Integer.parseInt(args[4]), value);
        List<KafkaProducer<byte[], byte[]>> all = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            all.add(producer(args[0], work.topic + "-" + i));
        }
        transact(all, work, Integer.parseInt(args[6]), 0);
        long begin = System.nanoTime();
        List<Long> commits = transact(all, work, Integer.parseInt(args[7]), Long.parseLong(args[8]) * 1_000_000);
        System.out.println("took " + (System.nanoTime() - begin));
        commits.forEach(took -> System.out.println("commit " + took));
        all.forEach(KafkaProducer::close);
    }

    static KafkaProducer<byte[], byte[]> producer(String brokers, String id) {
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", brokers, "transactional.id", id),
            new ByteArraySerializer(), new ByteArraySerializer());
        producer.initTransactions();
        return producer;
    }

    /** Runs all producers until the minimum commit count and duration are reached. */
    static List<Long> transact(List<KafkaProducer<byte[], byte[]>> all, Work work, int least, long nanos) throws Exception {
        long begin = System.nanoTime();
        List<Callable<List<Long>>> each = new ArrayList<>();
        for (var producer : all) {
            each.add(() -> {
                List<Long> took = new ArrayList<>();
                while (took.size() * all.size() < least || System.nanoTime() - begin < nanos) {
                    took.add(transaction(producer, work));
                }
                return took;
            });
        }
        ExecutorService threads = Executors.newCachedThreadPool();
        try {
            List<Long> commits = new ArrayList<>();
            for (Future<List<Long>> one : threads.invokeAll(each)) {
                commits.addAll(one.get());
            }
            return commits;
        } finally {
            threads.shutdown();
        }
    }

    /** Writes records and commits them, and returns the commit latency. */
    static long transaction(KafkaProducer<byte[], byte[]> producer, Work work) {
        producer.beginTransaction();
        int first = ThreadLocalRandom.current().nextInt(work.partitions);
        for (int i = 0; i < work.records; i++) {
            producer.send(new ProducerRecord<>(work.topic, (first + i) % work.partitions, null, work.value));
        }
        producer.flush();
        long begin = System.nanoTime();
        producer.commitTransaction(); // throws if a record was rejected
        return System.nanoTime() - begin;
    }
}
