import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.InetAddress;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AccessControlEntryFilter;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.errors.ApiException;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.internals.PluginMetricsImpl;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourcePatternFilter;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;

/** Reads ACLs and authorization queries as JSON lines and prints one result line for each. */
class Judge {
    public static void main(String[] args) throws Exception {
        var json = new ObjectMapper();
        var in = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        var out = new PrintStream(System.out, true, "UTF-8");
        for (String line; (line = in.readLine()) != null; ) {
            out.println(json.writeValueAsString(answer(json.readTree(line))));
        }
    }

    static Map<String, Object> answer(JsonNode set) throws Exception {
        var acls = new ArrayList<AclBinding>();
        var valid = new ArrayList<Boolean>();
        var snapshot = new HashMap<Uuid, StandardAcl>();
        for (var a : set.get("acls")) {
            var acl = validBinding(a);
            valid.add(acl != null);
            if (acl != null) {
                acls.add(acl);
            }
        }
        for (var acl : new HashSet<>(acls)) {
            snapshot.put(new Uuid(1, snapshot.size() + 1), StandardAcl.fromAclBinding(acl));
        }
        AUTHORIZER.configure(Map.of(
            "node.id", "1", "super.users", set.get("super").asText(), "allow.everyone.if.no.acl.found", set.get("open").asText()));
        AUTHORIZER.loadSnapshot(snapshot);
        var allowed = new ArrayList<Boolean>();
        for (var q : set.get("questions")) {
            allowed.add(allows(q));
        }
        var matched = new ArrayList<List<Boolean>>();
        for (var f : set.get("filters")) {
            var filter = filter(f);
            matched.add(acls.stream().map(filter::matches).toList());
        }
        return Map.of("valid", valid, "allowed", allowed, "matched", matched);
    }

    static final StandardAuthorizer AUTHORIZER = new StandardAuthorizer();

    static {
        AUTHORIZER.withPluginMetrics(new PluginMetricsImpl(new Metrics(), Map.of()));
        AUTHORIZER.completeInitialLoad();
    }

    static boolean allows(JsonNode q) throws Exception {
        var from = new Context(principal(q.get("principal").asText()), InetAddress.getByName(q.get("host").asText()));
        var operation = AclOperation.fromCode((byte) q.get("operation").asInt());
        var kind = ResourceType.fromCode((byte) q.get("kind").asInt());
        if (q.get("any").asBoolean()) {
            return AUTHORIZER.authorizeByResourceType(from, operation, kind) == AuthorizationResult.ALLOWED;
        }
        var resource = new ResourcePattern(kind, q.get("name").asText(), PatternType.LITERAL);
        return AUTHORIZER.authorize(from, List.of(new Action(operation, resource, 1, false, false))).get(0) == AuthorizationResult.ALLOWED;
    }

    static KafkaPrincipal principal(String s) {
        int colon = s.indexOf(':');
        return new KafkaPrincipal(s.substring(0, colon), s.substring(colon + 1));
    }

    static AclBinding binding(JsonNode a) {
        return new AclBinding(
            new ResourcePattern(ResourceType.fromCode(code(a, "kind")), a.get("name").asText(), PatternType.fromCode(code(a, "pattern"))),
            new AccessControlEntry(a.get("principal").asText(), a.get("host").asText(), AclOperation.fromCode(code(a, "operation")),
                AclPermissionType.fromCode(code(a, "permission"))));
    }

    static AclBindingFilter filter(JsonNode f) {
        return new AclBindingFilter(
            new ResourcePatternFilter(ResourceType.fromCode(code(f, "kind")), text(f, "name"), PatternType.fromCode(code(f, "pattern"))),
            new AccessControlEntryFilter(text(f, "principal"), text(f, "host"), AclOperation.fromCode(code(f, "operation")),
                AclPermissionType.fromCode(code(f, "permission"))));
    }

    static byte code(JsonNode n, String field) {
        return (byte) n.get(field).asInt();
    }

    static String text(JsonNode n, String field) {
        return n.hasNonNull(field) ? n.get(field).asText() : null;
    }

    /** Validates an ACL as Kafka's broker (AclApis.handleCreateAcls) and controller do. */
    static AclBinding validBinding(JsonNode a) throws Exception {
        try {
            var acl = binding(a);
            var pattern = acl.pattern();
            if (pattern.resourceType() == ResourceType.CLUSTER && !pattern.name().equals("kafka-cluster") || pattern.name().isEmpty()) {
                return null;
            }
            VALIDATE.invoke(null, acl, true);
            return acl;
        } catch (IllegalArgumentException e) {
            return null;
        } catch (InvocationTargetException e) {
            if (e.getCause() instanceof ApiException || e.getCause() instanceof IllegalArgumentException) {
                return null;
            }
            throw e;
        }
    }

    static final Method VALIDATE;

    static {
        try {
            VALIDATE = Class.forName("org.apache.kafka.controller.AclControlManager").getDeclaredMethod("validateNewAcl", AclBinding.class, boolean.class);
            VALIDATE.setAccessible(true);
        } catch (ReflectiveOperationException e) {
            throw new ExceptionInInitializerError(e);
        }
    }

    record Context(KafkaPrincipal principal, InetAddress clientAddress) implements AuthorizableRequestContext {
        public String listenerName() { return "SASL"; }
        public SecurityProtocol securityProtocol() { return SecurityProtocol.SASL_PLAINTEXT; }
        public int requestType() { return 0; }
        public int requestVersion() { return 0; }
        public String clientId() { return "judge"; }
        public int correlationId() { return 0; }
    }
}
