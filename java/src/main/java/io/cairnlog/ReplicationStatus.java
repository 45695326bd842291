package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Optional;

/** The role of a store in replication, and the replication lag. */
public final class ReplicationStatus {
  private final Role role;
  private final long end;
  private final String address;
  private final String failure;
  private final List<Peer> peers = new ArrayList<>();

  /** Reads the fields in the order in which store.rs writes them. */
  ReplicationStatus(byte[] status) {
    ByteBuffer from = Wire.reader(status);
    role = Role.valueOf(Wire.readText(from).toUpperCase(Locale.ROOT));
    end = from.getLong();
    address = Wire.readText(from);
    failure = Wire.readOptionalText(from);
    for (int left = from.getInt(); left > 0; left--) {
      peers.add(new Peer(from));
    }
  }

  /** Returns the role of the store. */
  public Role role() {
    return role;
  }

  /** Returns the physical offset after the last byte of this log. */
  public long end() {
    return end;
  }

  /** Returns where a master listens for slaves; for a slave the address of its master. */
  public String address() {
    return address;
  }

  /** Returns why a slave has no master at present, if so. */
  public Optional<String> failure() {
    return Optional.ofNullable(failure);
  }

  /** Returns the connected slaves of a master, or the master of a slave. */
  public List<Peer> peers() {
    return Collections.unmodifiableList(peers);
  }

  @Override
  public String toString() {
    return String.format("ReplicationStatus[role=%s, end=%s, peers=%s]", role, end, peers);
  }

  /** A machine with which a store is connected. */
  public static final class Peer {
    private final String address;
    private final long end;
    private final long lagBytes;
    private final Duration lag;

    private Peer(ByteBuffer from) {
      address = Wire.readOptionalText(from);
      end = from.getLong();
      lagBytes = from.getLong();
      lag = Duration.ofMillis(from.getLong());
    }

    /** Returns its address, if it is known. */
    public Optional<String> address() {
      return Optional.ofNullable(address);
    }

    /** Returns the physical offset after the last byte that it has. */
    public long end() {
      return end;
    }

    /** Returns the replication lag of the slave, in bytes. */
    public long lagBytes() {
      return lagBytes;
    }

    /** Returns how old the newest message is that the slave has. Zero if it has them all. */
    public Duration lag() {
      return lag;
    }

    @Override
    public String toString() {
      return String.format("Peer[address=%s, end=%s, lagBytes=%s]", address, end, lagBytes);
    }
  }
}
