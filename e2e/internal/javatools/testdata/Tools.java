import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Map;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs the class and arguments in each JSON input line and reports the output and exit code. */
class Tools {
    static class Ended extends RuntimeException {
        final int code;

        Ended(int code) {
            this.code = code;
        }
    }

    static Ended ended;

    public static void main(String[] args) throws Exception {
        var json = new ObjectMapper();
        var in = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        var out = new PrintStream(System.out, true, "UTF-8");
        Exit.setExitProcedure((code, message) -> end(code));
        Exit.setHaltProcedure((code, message) -> end(code));
        for (String line; (line = in.readLine()) != null; ) {
            out.println(json.writeValueAsString(run(json.readValue(line, String[].class))));
        }
    }

    /** Emulates process exit: the tool's subsequent output and exit codes are ignored. */
    static void end(int code) {
        if (ended == null) {
            ended = new Ended(code);
            System.setOut(new PrintStream(OutputStream.nullOutputStream()));
            System.setErr(System.out);
        }
        throw ended;
    }

    static Map<String, Object> run(String[] command) throws Exception {
        var printed = new ByteArrayOutputStream();
        var to = new PrintStream(printed, true, "UTF-8");
        System.setOut(to);
        System.setErr(to);
        ended = null;
        var args = java.util.Arrays.copyOfRange(command, 1, command.length);
        try {
            call(command[0], args);
        } catch (Ended e) {
            ended = e;
        }
        return Map.of("out", printed.toString("UTF-8"), "code", ended == null ? 0 : ended.code);
    }

    static void call(String name, String[] args) {
        try {
            Class.forName(name).getMethod("main", String[].class).invoke(null, (Object) args);
        } catch (InvocationTargetException e) {
            if (e.getCause() instanceof Ended exit) {
                throw exit;
            }
            System.out.println(e.getCause());
            throw new Ended(1);
        } catch (ReflectiveOperationException e) {
            throw new IllegalArgumentException(e);
        }
    }
}
