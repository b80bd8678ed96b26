import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.protobuf.DescriptorProtos.FileDescriptorSet;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.util.JsonFormat;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;

/** Turns an event into the JSON that event-ruler matches. One thread may use it. The schema is known in advance. */
interface EventText {
    int PREFIX_BYTES = 5;

    String of(byte[] value) throws Exception;

    /** Follows the system properties events.format and events.schema, which is a file. */
    static EventText create() throws Exception {
        return switch (System.getProperty("events.format")) {
            case "avro_registry" -> avro(Path.of(System.getProperty("events.schema")));
            case "protobuf_registry" -> protobuf(Path.of(System.getProperty("events.schema")));
            default -> value -> new String(value, UTF_8);
        };
    }

    private static EventText avro(Path file) throws Exception {
        Schema schema = new Schema.Parser().parse(file.toFile());
        var reader = new GenericDatumReader<Object>(schema, schema, new GenericData().setFastReaderEnabled(true));
        BinaryDecoder reused = DecoderFactory.get().binaryDecoder(new byte[0], null);
        return value -> {
            var decoder = DecoderFactory.get().binaryDecoder(value, PREFIX_BYTES, value.length - PREFIX_BYTES, reused);
            return reader.read(null, decoder).toString();
        };
    }

    private static EventText protobuf(Path file) throws Exception {
        var files = new ArrayList<FileDescriptor>();
        for (var one : FileDescriptorSet.parseFrom(Files.readAllBytes(file)).getFileList()) {
            files.add(FileDescriptor.buildFrom(one, files.toArray(FileDescriptor[]::new), true));
        }
        var parser = DynamicMessage.getDefaultInstance(files.get(files.size() - 1).getMessageTypes().get(0)).getParserForType();
        var printer = JsonFormat.printer().preservingProtoFieldNames().omittingInsignificantWhitespace();
        int start = PREFIX_BYTES + 1; // the index of the first message
        return value -> printer.print(parser.parseFrom(value, start, value.length - start));
    }
}
