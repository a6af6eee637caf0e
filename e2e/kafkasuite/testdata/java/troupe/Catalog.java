package troupe;

import io.github.classgraph.ClassGraph;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.TreeSet;
import kafka.server.QuorumTestHarness;

/** Finds the test methods that use one of Kafka's two cluster frameworks. */
public final class Catalog {
    /** Writes one CLASS.METHOD line to the file args[0] for each test in the jars named by the other arguments. */
    public static void main(String[] args) throws Exception {
        var tests = new TreeSet<String>();
        var graph = new ClassGraph().overrideClasspath(List.of(args).subList(1, args.length))
            .enableMethodInfo().enableAnnotationInfo().ignoreClassVisibility().ignoreMethodVisibility();
        try (var scan = graph.scan()) {
            for (var type : scan.getAllStandardClasses().filter(c -> !c.isAbstract())) {
                boolean usesHarness = type.extendsSuperclass(QuorumTestHarness.class);
                for (var method : type.getMethodInfo()) {
                    for (String annotation : method.getAnnotationInfo().getNames()) {
                        if (annotation.matches(".*\\.Cluster(Tests?|Template)")
                            || usesHarness && annotation.matches("org\\.junit\\..*Test")) {
                            tests.add(type.getName() + "." + method.getName());
                        }
                    }
                }
            }
        }
        Files.write(Path.of(args[0]), tests);
    }
}
