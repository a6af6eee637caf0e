package troupe;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.UUID;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.requests.SaslAuthenticateResponse;

/** A blocking Kafka client. Unlike Admin, it can send any request to a specific node. */
final class Wire {
    static final String HOST = "127.0.0.1";
    static final String PASSWORD = UUID.randomUUID().toString();

    /** Connects to a local port and authenticates with SASL PLAIN. */
    static Socket login(int port, String user) throws IOException {
        var socket = new Socket(HOST, port);
        try {
            socket.setTcpNoDelay(true);
            socket.setSoTimeout(Calls.TIMEOUT_MS);
            call(socket, new SaslHandshakeRequestData().setMechanism("PLAIN"));
            byte[] token = ("\0" + user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
            SaslAuthenticateResponse response = call(socket, new SaslAuthenticateRequestData().setAuthBytes(token));
            if (response.error() != Errors.NONE) {
                throw new IOException("authenticating as " + user + ": " + response.errorMessage());
            }
            return socket;
        } catch (IOException e) {
            socket.close();
            throw e;
        }
    }

    /** Sends a request with its latest stable version and returns the response. */
    @SuppressWarnings("unchecked")
    static <R extends AbstractResponse> R call(Socket socket, ApiMessage request) throws IOException {
        var api = ApiKeys.forId(request.apiKey());
        var header = new RequestHeader(api, api.latestVersion(false), "troupe-adapter", 0);
        var body = RequestUtils.serialize(header.data(), header.headerVersion(), request, header.apiVersion());
        var frame = ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body);
        socket.getOutputStream().write(frame.array());
        var in = new DataInputStream(socket.getInputStream());
        var response = new byte[in.readInt()];
        in.readFully(response);
        return (R) AbstractResponse.parseResponse(ByteBuffer.wrap(response), header);
    }

    /** Throws the exception for any error code in the response. */
    static <R extends AbstractResponse> R checked(R response) {
        response.errorCounts().keySet().forEach(Errors::maybeThrow);
        return response;
    }
}
