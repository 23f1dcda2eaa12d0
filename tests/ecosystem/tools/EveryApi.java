import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiVersionsResponseData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.protocol.types.Struct;
import org.apache.kafka.common.protocol.types.Type;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.ResponseHeader;

/**
 * Sends every client API of Kafka on one connection, in each version that both sides know, and
 * decodes the responses with Kafka's codecs. It prints the APIs that are not advertised.
 */
public final class EveryApi {
  public static void main(String[] args) throws IOException {
    try (var socket = new Socket("127.0.0.1", Integer.parseInt(args[0]))) {
      socket.setSoTimeout(60_000);
      var served = (ApiVersionsResponseData) call(socket, ApiKeys.API_VERSIONS, (short) 0);
      for (var api : ApiKeys.brokerApis()) {
        // A failed login closes the connection.
        if (api == ApiKeys.SASL_HANDSHAKE || api == ApiKeys.SASL_AUTHENTICATE) continue;
        var range = served.apiKeys().find(api.id);
        if (range == null) System.out.println(api.name);
        for (short version : api.allVersions()) {
          if (range != null && version > range.maxVersion()) break;
          System.err.println(api.name + " " + version);
          call(socket, api, version);
        }
      }
    }
  }

  private static ApiMessage call(Socket socket, ApiKeys api, short version) throws IOException {
    var header = new RequestHeader(api, version, "every-api", 1);
    var frame = ByteBuffer.allocate(65_536).putInt(0);
    frame.put(MessageUtil.toByteBufferAccessor(header.data(), header.headerVersion()).buffer());
    ((Struct) sample(api.messageType.requestSchemas()[version])).writeTo(frame);
    frame.putInt(0, frame.position() - 4);
    socket.getOutputStream().write(frame.array(), 0, frame.position());

    var input = new DataInputStream(socket.getInputStream());
    var bytes = ByteBuffer.wrap(input.readNBytes(input.readInt()));
    ResponseHeader.parse(bytes, api.responseHeaderVersion(version));
    var response = api.messageType.newResponse();
    response.read(new ByteBufferAccessor(bytes), version);
    if (bytes.hasRemaining()) throw new IOException("The response has trailing bytes");
    return response;
  }

  /** Returns a value of a type, in which every array has one element. */
  private static Object sample(Type type) {
    if (type instanceof Schema schema) {
      var struct = new Struct(schema);
      for (var field : schema.fields()) struct.set(field, sample(field.def.type));
      return struct;
    }
    if (type.isArray()) return new Object[] {sample(type.arrayElementType().get())};
    var name = ((Type.DocumentedType) type).typeName().replaceAll("COMPACT_|NULLABLE_", "");
    return switch (name) {
      case "BOOLEAN" -> false;
      case "INT8" -> (byte) 1;
      case "INT16" -> (short) 1;
      case "UINT16", "INT32" -> 1;
      case "INT64" -> 1L;
      case "FLOAT64" -> 1.0;
      case "STRING" -> "sample";
      case "UUID" -> new Uuid(1, 1);
      case "BYTES" -> ByteBuffer.allocate(1);
      case "RECORDS" -> null;
      case "TAGGED_FIELDS" -> new java.util.TreeMap<Integer, Object>();
      default -> throw new IllegalArgumentException("Unknown type " + name);
    };
  }
}
