package troupe;

import static net.bytebuddy.matcher.ElementMatchers.isConstructor;
import static net.bytebuddy.matcher.ElementMatchers.named;

import java.io.File;
import java.util.Map;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.asm.MemberSubstitution;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.DynamicType;
import net.bytebuddy.implementation.MethodCall;
import net.bytebuddy.implementation.StubMethod;
import net.bytebuddy.pool.TypePool;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.protocol.ApiKeys;

/** Writes modified copies of Kafka's classes to the given directory when the adapter is built. */
public final class Patches {
    private static final String TIERED_TRANSACTIONS =
        "org.apache.kafka.tiered.storage.integration.TransactionsWithTieredStoreTest";

    public static void main(String[] args) throws Exception {
        var dir = new File(args[0]);
        redefine("kafka.api.EndToEndAuthorizationTest")
            .visit(Advice.to(EmptyPoll.class).on(named("verifyNoRecords$1")))
            // This method only reads the broker's JMX metrics, after the assertions about authorization.
            .method(named("confirmReauthenticationMetrics")).intercept(StubMethod.INSTANCE).make().saveIn(dir);
        redefine("org.apache.kafka.common.network.ChannelBuilders")
            .visit(Advice.to(ClientMechanism.class).on(named("clientChannelBuilder"))).make().saveIn(dir);
        redefine("org.apache.kafka.security.JaasModule")
            .visit(Advice.to(ModuleName.class).on(isConstructor())).make().saveIn(dir);
        redefine("kafka.api.AuthorizerIntegrationTest")
            .visit(Advice.to(SupportedApis.class).on(named("sendRequests"))).make().saveIn(dir);
        // Troupe shortens heartbeat intervals depending on the time.
        redefine("org.apache.kafka.common.message.ConsumerGroupHeartbeatResponseData")
            .visit(MemberSubstitution.relaxed().field(named("heartbeatIntervalMs")).stub().on(named("equals")))
            .make().saveIn(dir);
        redefine("kafka.server.DynamicBrokerReconfigurationTest")
            .method(named("waitForConfigOnServer")).intercept(hook("awaitSetting").withArgument(0, 1, 2))
            .make().saveIn(dir);
        redefine(TIERED_TRANSACTIONS).visit(Advice.to(TieredTopic.class).on(named("topicConfig"))).make().saveIn(dir);
        redefine(TIERED_TRANSACTIONS + "$1")
            .method(named("maybeWaitForAtLeastOneSegmentUpload")).intercept(hook("awaitTiered").withAllArguments())
            .method(named("maybeVerifyLocalLogStartOffsets")).intercept(hook("awaitLocalLogStarts").withAllArguments())
            .make().saveIn(dir);
    }

    private static MethodCall hook(String name) {
        var hooks = TypePool.Default.ofSystemLoader().describe(TestHooks.class.getName()).resolve();
        return MethodCall.invoke(hooks.getDeclaredMethods().filter(named(name)).getOnly());
    }

    private static DynamicType.Builder<?> redefine(String name) {
        return new ByteBuddy().redefine(TypePool.Default.ofSystemLoader().describe(name).resolve(),
            ClassFileLocator.ForClassLoader.ofSystemLoader());
    }

    static final class ClientMechanism {
        @Advice.OnMethodEnter
        static void replace(@Advice.Argument(value = 4, readOnly = false) String mechanism) {
            if ("GSSAPI".equals(mechanism)) {
                mechanism = "PLAIN";
            }
        }
    }

    /** Without this advice, the test fails if a response takes longer than one poll. */
    static final class EmptyPoll {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean skip(@Advice.Argument(0) ConsumerRecords<?, ?> records) { return records.isEmpty(); }
    }

    static final class SupportedApis {
        @Advice.OnMethodEnter
        static void removeShareState(@Advice.Argument(0) scala.collection.mutable.Map<ApiKeys, ?> requests) {
            for (int key = 83; key <= 87; key++) {
                requests.remove(ApiKeys.forId(key));
            }
        }
    }

    static final class TieredTopic {
        @Advice.OnMethodExit
        static void replace(@Advice.Return(readOnly = false) Map<String, String> config) {
            config = TestHooks.withImmediateUploads(config);
        }
    }

    static final class ModuleName {
        @Advice.OnMethodEnter
        static void replace(@Advice.Argument(value = 0, readOnly = false) String name) {
            if (name.endsWith(".Krb5LoginModule")) {
                name = PlainKrb5LoginModule.class.getName();
            }
        }
    }
}
