package shop;

import io.cairnlog.spring.CairnListener;
import io.cairnlog.spring.CairnRecurring;
import io.cairnlog.spring.CairnTemplate;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.web.client.RestClient;

/** Sends the mails. After a crash, a customer can get one twice. */
@Component
class Mailer {
  private final JdbcTemplate database;
  private final CairnTemplate jobs;
  private final RestClient mailService;

  Mailer(JdbcTemplate database, CairnTemplate jobs, @Value("${shop.mail-service}") String url) {
    this.database = database;
    this.jobs = jobs;
    this.mailService = RestClient.create(url);
  }

  @CairnListener(topic = "mails", threads = "8", retryDelays = {"30s", "5m"})
  void send(Mail mail) {
    post(mail.to() + ": thank you for order " + mail.order());
    database.update("UPDATE orders SET confirmed = TRUE WHERE number = ?", mail.order());
  }

  @CairnRecurring(schedule = "${shop.report}", zone = "Europe/Berlin")
  @CairnListener(topic = "reports")
  void report() {
    long orders = database.queryForObject("SELECT COUNT(*) FROM orders", Long.class);
    jobs.append("notices", "sales: " + orders + " orders");
  }

  @CairnListener(topic = "notices")
  void post(String text) {
    mailService.post().body(text).retrieve().toBodilessEntity();
  }
}
