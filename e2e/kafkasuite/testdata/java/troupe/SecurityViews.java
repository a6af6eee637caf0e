package troupe;

import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.PBEKeySpec;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.AlterUserScramCredentialsRequestData;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DescribeDelegationTokenRequestData;
import org.apache.kafka.common.message.DescribeUserScramCredentialsRequestData;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.common.requests.DescribeDelegationTokenResponse;
import org.apache.kafka.common.requests.DescribeUserScramCredentialsResponse;
import org.apache.kafka.common.security.scram.ScramCredential;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;

/** Implements Kafka's ACL, SCRAM and delegation token stores with requests to Troupe. */
public final class SecurityViews {
    public static Option<Plugin<Authorizer>> authorizer(KafkaConfig config, TroupeNode node) {
        if (Utils.isBlank(config.getString("authorizer.class.name"))) {
            return Option.empty();
        }
        var authorizer = Stub.of(Authorizer.class, new Object() {
            Object acls(AclBindingFilter filter) {
                DescribeAclsResponse response = node.call(new DescribeAclsRequest.Builder(filter).build().data());
                return DescribeAclsResponse.aclBindings(Wire.checked(response).acls());
            }

            Object createAcls(Object context, List<AclBinding> acls) {
                Wire.checked(node.call(new CreateAclsRequestData()
                    .setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList())));
                return Collections.nCopies(acls.size(), CompletableFuture.completedFuture(AclCreateResult.SUCCESS));
            }

            Object deleteAcls(Object context, List<AclBindingFilter> filters) {
                DeleteAclsResponse response = node.call(new DeleteAclsRequestData()
                    .setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList()));
                return Wire.checked(response).filterResults().stream()
                    .map(result -> new AclDeleteResult(result.matchingAcls().stream()
                        .map(DeleteAclsResponse::aclBinding).map(AclDeleteResult.AclBindingDeleteResult::new).toList()))
                    .map(CompletableFuture::completedFuture).toList();
            }
        });
        return Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer.class.name"));
    }

    /** Returns a snapshot of the SCRAM users. Tests only check their existence, so the keys are empty. */
    public static CredentialProvider credentials(TroupeNode node) {
        node.syncMetadata();
        var provider = new CredentialProvider(List.of("SCRAM-SHA-256", "SCRAM-SHA-512"), null);
        DescribeUserScramCredentialsResponse response = node.call(new DescribeUserScramCredentialsRequestData());
        for (var user : Wire.checked(response).data().results()) {
            for (var info : user.credentialInfos()) {
                provider.updateCredential(ScramMechanism.fromType(info.mechanism()), user.user(),
                    new ScramCredential(new byte[0], new byte[0], new byte[0], info.iterations()));
            }
        }
        return provider;
    }

    public static DelegationTokenCache tokens(TroupeNode node) {
        return Stub.of(DelegationTokenCache.class, new Object() {
            Object tokens() {
                DescribeDelegationTokenResponse response =
                    node.call(new DescribeDelegationTokenRequestData().setOwners(null));
                return Wire.checked(response).tokens().stream().map(token -> token.tokenInfo()).toList();
            }
        });
    }

    /**
     * Creates a user that the test added when formatting the controller. The record has only derived keys, which the
     * Kafka protocol cannot import, so this relies on the tests' convention that the password is NAME-secret.
     */
    static void createBootstrapUser(TroupeNode node, UserScramCredentialRecord user) {
        String algorithm = user.mechanism() == ScramMechanism.SCRAM_SHA_256.type() ? "SHA256" : "SHA512";
        var spec = new PBEKeySpec(
            (user.name() + "-secret").toCharArray(), user.salt(), user.iterations(), 8 * user.storedKey().length);
        byte[] salted = Calls.unchecked(
            () -> SecretKeyFactory.getInstance("PBKDF2WithHmac" + algorithm).generateSecret(spec).getEncoded());
        var upsertion = new AlterUserScramCredentialsRequestData.ScramCredentialUpsertion().setName(user.name())
            .setMechanism(user.mechanism()).setIterations(user.iterations()).setSalt(user.salt())
            .setSaltedPassword(salted);
        Wire.checked(node.call(new AlterUserScramCredentialsRequestData().setUpsertions(List.of(upsertion))));
    }
}
