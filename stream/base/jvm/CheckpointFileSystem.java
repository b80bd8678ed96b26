// Compiled by file_system.py with Janino.
package tocsin;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.attribute.PosixFilePermissions;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.permission.FsPermission;

/** Sets permissions with a system call. Without its native library, Hadoop starts chmod for each new file. */
public class CheckpointFileSystem extends RawLocalFileSystem {
    public void setPermission(Path path, FsPermission permission) throws IOException {
        String modes = permission.getUserAction().SYMBOL + permission.getGroupAction().SYMBOL
            + permission.getOtherAction().SYMBOL;
        Files.setPosixFilePermissions(pathToFile(path).toPath(), PosixFilePermissions.fromString(modes));
    }
}
