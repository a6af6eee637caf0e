package troupe;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Modifier;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.implementation.InvocationHandlerAdapter;
import net.bytebuddy.matcher.ElementMatchers;
import org.junit.platform.commons.support.ReflectionSupport;
import org.objenesis.ObjenesisHelper;

/** Creates partial implementations of Kafka's internal types without running their constructors. */
public final class Stub {
    private static final String HANDLER = "stubHandler";
    private static final ClassValue<Class<?>> SUBCLASSES = new ClassValue<>() {
        @Override
        protected Class<?> computeValue(Class<?> type) {
            return new ByteBuddy().subclass(type)
                .defineField(HANDLER, InvocationHandler.class, Modifier.PUBLIC)
                .method(ElementMatchers.isPublic().and(ElementMatchers.not(ElementMatchers.isDeclaredBy(Object.class))))
                .intercept(InvocationHandlerAdapter.toField(HANDLER))
                .make().load(type.getClassLoader()).getLoaded();
        }
    };

    /**
     * Returns an instance of type that forwards each call to the delegate's method with the same name and parameter
     * count. Other calls throw UnmetRequirement, so that a default value can never satisfy an assertion.
     */
    public static <T> T of(Class<T> type, Object delegate) {
        InvocationHandler handler = (self, called, args) -> {
            for (var method : delegate.getClass().getDeclaredMethods()) {
                if (method.getName().equals(called.getName())
                    && method.getParameterCount() == called.getParameterCount()) {
                    return ReflectionSupport.invokeMethod(method, delegate, args);
                }
            }
            throw new UnmetRequirement(type.getSimpleName() + "." + called.getName());
        };
        return Calls.unchecked(() -> {
            Object stub = ObjenesisHelper.newInstance(SUBCLASSES.get(type));
            stub.getClass().getField(HANDLER).set(stub, handler);
            return type.cast(stub);
        });
    }
}
