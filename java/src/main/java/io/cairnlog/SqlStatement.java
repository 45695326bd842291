package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.List;

/** A statement that the engine has made for an outbox. outbox.rs is the engine's side. */
final class SqlStatement {
  final String sql;
  private final List<Object> parameters;

  SqlStatement(ByteBuffer from) {
    sql = Wire.readText(from);
    parameters = Wire.readList(from, SqlStatement::readParameter);
  }

  private static Object readParameter(ByteBuffer from) {
    return switch (from.getInt()) {
      case 0 -> from.getLong();
      case 1 -> Wire.readOptionalText(from);
      default -> Wire.readBytes(from);
    };
  }

  /** Runs the statement, and returns its rows in the format of the engine. */
  byte[] run(Connection connection) throws SQLException {
    Wire.Writer rows = new Wire.Writer();
    try (PreparedStatement statement = connection.prepareStatement(sql)) {
      for (int at = 0; at < parameters.size(); at++) {
        statement.setObject(at + 1, parameters.get(at));
      }
      if (statement.execute()) {
        try (ResultSet result = statement.getResultSet()) {
          write(result, rows);
        }
      }
    }
    return rows.putInt(0).toBytes();
  }

  private static void write(ResultSet result, Wire.Writer rows) throws SQLException {
    int columns = result.getMetaData().getColumnCount();
    int body = columns;
    while (body > 0 && !result.getMetaData().getColumnLabel(body).equals("body")) {
      body--;
    }
    while (result.next()) {
      rows.putInt(columns);
      for (int column = 1; column <= columns; column++) {
        byte[] value = column == body ? result.getBytes(column) : utf8(result.getString(column));
        rows.putBytes(value == null ? new byte[0] : value);
      }
    }
  }

  private static byte[] utf8(String text) {
    return text == null ? null : text.getBytes(StandardCharsets.UTF_8);
  }
}
