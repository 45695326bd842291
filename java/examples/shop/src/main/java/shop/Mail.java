package shop;

/** The payload of a job. */
record Mail(long order, String to) {}
