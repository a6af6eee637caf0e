import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Properties;
import java.util.StringJoiner;

/**
 * Reads one Base64-encoded UTF-8 file per line. Prints its properties as a JSON object, or null if
 * java.util.Properties rejects it.
 */
public class Load {
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
        StringBuilder out = new StringBuilder();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            out.append(load(new String(Base64.getDecoder().decode(line), StandardCharsets.UTF_8))).append('\n');
        }
        System.out.print(out);
    }

    static String load(String text) throws Exception {
        Properties properties = new Properties();
        try {
            properties.load(new StringReader(text));
        } catch (IllegalArgumentException e) {
            return "null";
        }

        StringJoiner object = new StringJoiner(",", "{", "}");
        properties.forEach((key, value) -> object.add(quote((String) key) + ":" + quote((String) value)));
        return object.toString();
    }

    static String quote(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char c : text.toCharArray()) {
            quoted.append("\\u").append(Integer.toHexString(0x10000 | c).substring(1));
        }
        return quoted.append('"').toString();
    }
}
