package orders;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** A cluster of three brokers for the tests of a class: register it as a static extension. */
class Cluster implements BeforeAllCallback, AfterAllCallback {
    private Process troupe;
    private JsonNode told;

    @Override
    public void beforeAll(ExtensionContext context) throws IOException {
        troupe = new ProcessBuilder(System.getenv().getOrDefault("TROUPE", "troupe"),
                "dev", "--ports", "auto", "--print", "json", "--until-stdin-closes", "--topic", "orders:6")
                .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        told = new ObjectMapper().readTree(troupe.inputReader().readLine());
    }

    @Override
    public void afterAll(ExtensionContext context) throws Exception {
        troupe.getOutputStream().close(); // its end; it would also end if this process died
        troupe.waitFor();
    }

    String bootstrapServers() {
        return told.get("bootstrap_servers").asText();
    }

    /** Has the nodes suffer something, such as kill?node=2 (docs/guides/testing.md). */
    void suffer(String what) throws Exception {
        URI fault = URI.create(told.get("faults").asText() + "/" + what);
        HttpRequest request = HttpRequest.newBuilder(fault).POST(HttpRequest.BodyPublishers.noBody()).build();
        HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.discarding());
    }
}
