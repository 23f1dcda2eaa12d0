import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools in one JVM, which saves seconds for each. It reads the commands as a JSON
 * array, and prints the exit status and the output of each as a line of JSON.
 */
public final class ToolRunner {
  record Command(String mainClass, String[] args, String stdin) {}

  /** The error that unwinds a tool when it exits. */
  private static final class Exited extends Error {}

  private static final ByteArrayOutputStream output = new ByteArrayOutputStream();

  public static void main(String[] args) {
    Harness.runAndExit(() -> {
      var json = new ObjectMapper();
      var stdout = System.out;
      for (var command : json.readValue(System.in, Command[].class)) {
        var result = CompletableFuture.supplyAsync(() -> run(command));
        try {
          stdout.println(json.writeValueAsString(result.get(45, TimeUnit.SECONDS)));
        } catch (ExecutionException | TimeoutException error) {
          stdout.println(command.mainClass + " failed with " + error + ": " + output);
          throw error;
        }
      }
    });
  }

  private static Map<String, Object> run(Command command) {
    output.reset();
    var statuses = new ArrayList<Integer>();
    System.setIn(new ByteArrayInputStream(command.stdin.getBytes()));
    System.setOut(new PrintStream(output, true));
    System.setErr(System.out);
    Exit.setExitProcedure((status, message) -> {
      statuses.add(status);
      // Some tools catch the error and print it.
      System.out.close();
      throw new Exited();
    });
    try {
      var main = Class.forName(command.mainClass).getMethod("main", String[].class);
      main.invoke(null, (Object) command.args);
      statuses.add(0);
    } catch (ReflectiveOperationException error) {
      if (!(error.getCause() instanceof Exited)) error.printStackTrace();
      statuses.add(1);
    }
    return Map.of("status", statuses.get(0), "output", output.toString());
  }
}
