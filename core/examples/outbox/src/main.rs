//! A job that commits together with a row in SQLite. The argument is an empty directory.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use cairnlog::{
    ConsumerOptions, Dialect, Message, Outbox, Preset, Row, SqlValue, Statement, Store,
    StoreOptions,
};
use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};

/// Runs a statement of the outbox. Outside a transaction, SQLite commits it.
fn run(database: &Connection, statement: &Statement) -> Result<Vec<Row>, Box<dyn Error>> {
    let parameters = statement.parameters.iter().map(|value| match value.clone() {
        SqlValue::Null => Value::Null,
        SqlValue::Integer(number) => Value::Integer(number),
        SqlValue::Text(text) => Value::Text(text),
        SqlValue::Bytes(bytes) => Value::Blob(bytes),
    });
    let column = |value| match value {
        Value::Null | Value::Real(_) => SqlValue::Null,
        Value::Integer(number) => SqlValue::Integer(number),
        Value::Text(text) => SqlValue::Text(text),
        Value::Blob(bytes) => SqlValue::Bytes(bytes),
    };
    let mut prepared = database.prepare(&statement.sql)?;
    let columns = prepared.column_count();
    let rows = prepared.query_map(params_from_iter(parameters), |row| {
        (0..columns).map(|at| row.get(at).map(column)).collect()
    })?;
    Ok(rows.collect::<Result<_, _>>()?)
}

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(std::env::args().nth(1).ok_or("name a directory")?);
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open(directory.join("jobs"), &options)?;
    let mut database = Connection::open(directory.join("shop.db"))?;
    let outbox = Outbox::new(Dialect::Sqlite, Outbox::TABLE)?;
    database.execute("CREATE TABLE orders (number INTEGER)", [])?;
    outbox.schema().iter().try_for_each(|statement| run(&database, statement).map(drop))?;

    for (number, is_paid) in [(7, true), (8, false)] {
        let transaction = database.transaction()?;
        transaction.execute("INSERT INTO orders VALUES (?)", [number])?;
        let body = format!("mail for order {number}");
        let (_id, insert) = outbox.insert(&store, &Message::new("mails", body.as_bytes()))?;
        run(&transaction, &insert)?;
        if is_paid { transaction.commit()? } else { transaction.rollback()? }
    }

    // A server repeats this on a thread with its own connection, after each `outbox.pause()`.
    println!("relayed: {}", outbox.relay(&store, |statement| run(&database, statement))?);

    let consumer = store.consumer("senders", ConsumerOptions::of_topic("mails"))?;
    for job in consumer.poll(10, Duration::from_secs(60))? {
        println!("{}", String::from_utf8_lossy(job.message().body()));
        consumer.acknowledge(&job);
    }
    Ok(store.close()?)
}
