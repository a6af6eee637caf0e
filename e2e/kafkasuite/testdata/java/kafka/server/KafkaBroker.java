package kafka.server;

import java.time.Duration;
import kafka.network.SocketServer;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.storage.internals.log.LogManager;
import scala.Option;

/**
 * Replaces Kafka's broker interface with the methods that the adapter implements. A test that calls any other method
 * gets a NoSuchMethodError, which is reported as an unmet requirement.
 */
public interface KafkaBroker {
    void startup();
    void shutdown();
    void shutdown(Duration timeout);
    void awaitShutdown();
    boolean isShutdown();
    BrokerState brokerState();

    KafkaConfig config();
    String clusterId();
    int boundPort(ListenerName listener);

    Option<Plugin<Authorizer>> authorizerPlugin();
    CredentialProvider credentialProvider();
    KafkaApis dataPlaneRequestProcessor();
    GroupCoordinator groupCoordinator();
    LogManager logManager();
    MetadataCache metadataCache();
    ReplicaManager replicaManager();
    SocketServer socketServer();
    DelegationTokenCache tokenCache();
}
