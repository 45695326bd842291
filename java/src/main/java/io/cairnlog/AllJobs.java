package io.cairnlog;

import java.util.Iterator;
import java.util.function.Function;

/** An iterator over the jobs of all pages. */
final class AllJobs implements Iterator<JobInfo> {
  private final Function<@Nullable String, JobPage> read;
  private JobPage page;
  private Iterator<JobInfo> left;

  AllJobs(Function<@Nullable String, JobPage> read) {
    this.read = read;
    page = read.apply(null);
    left = page.jobs().iterator();
  }

  @Override
  public boolean hasNext() {
    while (!left.hasNext() && page.cursor().isPresent()) {
      page = read.apply(page.cursor().get());
      left = page.jobs().iterator();
    }
    return left.hasNext();
  }

  @Override
  public JobInfo next() {
    hasNext();
    return left.next();
  }
}
