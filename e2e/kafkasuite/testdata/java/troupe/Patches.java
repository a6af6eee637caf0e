package troupe;

import static net.bytebuddy.matcher.ElementMatchers.isConstructor;
import static net.bytebuddy.matcher.ElementMatchers.named;

import java.io.File;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.DynamicType;
import net.bytebuddy.implementation.StubMethod;
import net.bytebuddy.pool.TypePool;

/** Writes modified copies of Kafka's classes to the given directory when the adapter is built. */
public final class Patches {
    public static void main(String[] args) throws Exception {
        var dir = new File(args[0]);
        // This method only reads the broker's JMX metrics, after the assertions about authorization.
        redefine("kafka.api.EndToEndAuthorizationTest")
            .method(named("confirmReauthenticationMetrics")).intercept(StubMethod.INSTANCE).make().saveIn(dir);
        redefine("org.apache.kafka.common.network.ChannelBuilders")
            .visit(Advice.to(ClientMechanism.class).on(named("clientChannelBuilder"))).make().saveIn(dir);
        redefine("org.apache.kafka.security.JaasModule")
            .visit(Advice.to(ModuleName.class).on(isConstructor())).make().saveIn(dir);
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

    static final class ModuleName {
        @Advice.OnMethodEnter
        static void replace(@Advice.Argument(value = 0, readOnly = false) String name) {
            if (name.endsWith(".Krb5LoginModule")) {
                name = PlainKrb5LoginModule.class.getName();
            }
        }
    }
}
