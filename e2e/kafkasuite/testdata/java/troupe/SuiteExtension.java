package troupe;

import java.lang.reflect.Method;
import java.util.stream.Stream;
import kafka.server.QuorumTestHarness;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.junit.ClusterTestExtensions;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.LifecycleMethodExecutionExceptionHandler;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.junit.platform.commons.support.ReflectionSupport;

/** The JUnit extension that is registered for all tests in place of Kafka's ClusterTestExtensions. */
public final class SuiteExtension extends ClusterTestExtensions
        implements AfterTestExecutionCallback, LifecycleMethodExecutionExceptionHandler, InvocationInterceptor {

    /** Runs a configuration once if it has both isolated and combined controllers, which are identical in Troupe. */
    @Override
    public Stream<TestTemplateInvocationContext> provideTestTemplateInvocationContexts(ExtensionContext context) {
        return super.provideTestTemplateInvocationContexts(context).filter(invocation ->
            !(boolean) field(invocation, "isCombined")
                || ((ClusterConfig) field(invocation, "clusterConfig")).clusterTypes().size() == 1);
    }

    /** Skips the setup of Kafka's thread leak check. */
    @Override
    public void beforeEach(ExtensionContext context) {}

    /** Disables Kafka's thread leak check, which only sees client threads here. Worker handles leaks instead. */
    @Override
    public void afterEach(ExtensionContext context) {}

    /** Disables the equivalent check of the Scala harness. */
    @Override
    public void interceptAfterAllMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
            ExtensionContext context) throws Throwable {
        if (method.getExecutable().getDeclaringClass() == QuorumTestHarness.class) {
            invocation.skip();
        } else {
            invocation.proceed();
        }
    }

    /** Kafka stops the cluster of a ClusterTest before afterTestExecution is called. */
    @Override
    public void interceptTestTemplateMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
            ExtensionContext context) throws Throwable {
        try {
            invocation.proceed();
        } finally {
            afterTestExecution(context);
        }
    }

    @Override
    public void afterTestExecution(ExtensionContext context) {
        TroupeCluster.all().forEach(cluster -> cluster.tearingDown = true);
    }

    @Override
    public void handleBeforeEachMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        afterTestExecution(context);
        throw failure;
    }

    private static Object field(Object owner, String name) {
        return Calls.unchecked(
            () -> ReflectionSupport.tryToReadFieldValue(owner.getClass().getDeclaredField(name), owner).get());
    }
}
