package shop;

import io.cairnlog.spring.CairnTemplate;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** Stores an order and the job for its mail in one transaction. */
@RestController
class Orders {
  record Order(long number, String email) {}

  private final JdbcTemplate database;
  private final CairnTemplate jobs;

  Orders(JdbcTemplate database, CairnTemplate jobs) {
    this.database = database;
    this.jobs = jobs;
  }

  @PostMapping("/orders")
  @Transactional
  public void order(@RequestBody Order order) {
    jobs.append("mails", new Mail(order.number(), order.email()));
    // If the number is taken, this fails, and there is no job.
    database.update("INSERT INTO orders VALUES (?, ?, FALSE)", order.number(), order.email());
  }
}
