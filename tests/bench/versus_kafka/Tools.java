import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;

/** Runs one of Kafka's tools for each line of input, and prints "DONE" after each. */
public class Tools {
  public static void main(String[] args) throws Exception {
    System.setErr(System.out);
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split(" ");
      // The main method of EndToEndLatency exits the JVM.
      String entryPoint = words[0].equals("EndToEndLatency") ? "execute" : "main";
      var tool = Class.forName("org.apache.kafka.tools." + words[0]);
      var method = tool.getDeclaredMethod(entryPoint, String[].class);
      method.setAccessible(true);
      method.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
      System.out.println("\nDONE");
    }
  }
}
