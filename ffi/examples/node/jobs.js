// A job queue in Node.js: appends three jobs, and listens until each is done or dead.
//
//     node jobs.js DIRECTORY
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import koffi from "koffi";

// The declarations come from cairnlog.h of this version. A struct can end after the last field that
// the program needs, because struct_size tells the library its size.
const ABI_VERSION = 5;
const [SUCCESS, RETRY_LATER] = [0, 1];
koffi.struct("Text", { data: "void *", length: "size_t" }); // cairn_str and cairn_bytes
koffi.struct("Message", { struct_size: "uint32", queue_id: "int32", topic: "Text", body: "Text" });
koffi.struct("View", {
  struct_size: "uint32",
  queue_id: "int32",
  record_and_data: "void *[2]",
  offsets_and_times: "int64 [6]",
  topic: "Text",
  body: "Text",
  tag_keys_and_properties: "Text [3]",
  length_magic_crc_and_flags: "int32 [5]",
  reconsume_times: "int32",
});
koffi.struct("Backlog", {
  struct_size: "uint32",
  reserved: "uint32",
  ready: "uint64",
  running: "uint64",
  scheduled: "uint64",
  dead: "uint64",
});
koffi.proto("int32 Listener(void *batch, void *user_data)");

const lib = koffi.load(process.platform === "darwin" ? "libcairnlog.0.dylib" : "libcairnlog.so.0");
const errorMessage = lib.func("const char *cairn_error_message(void *)");
const errorFree = lib.func("void cairn_error_free(void *)");

function check(status, [error] = [null]) {
  if (status === 0) return;
  const message = `cairnlog status ${status}: ${errorMessage(error)}`;
  errorFree(error);
  throw new Error(message);
}

// Declares a function whose last parameter is the error. The result throws after a failure. Its
// member `async` makes the call on another thread, and returns a promise.
function declare(name, parameters) {
  const native = lib.func(`int32 cairn_${name}(${parameters}, _Out_ void **)`);
  const call = (...values) => {
    const error = [null];
    check(native(...values, error), error);
  };
  call.async = async (...values) => {
    const error = [null];
    check(await promisify(native.async)(...values, error), error);
  };
  return call;
}

const structInit = declare("struct_init", "void *, size_t");
const messageInit = declare("message_init", "void *, size_t, Text, Text");
const storeOpen = declare("store_open_with", "Text, Text, _Out_ void **");
const storeAppend = declare("store_append", "void *, void *, void *");
const storeFlush = declare("store_flush", "void *");
const storeBacklog = declare("store_backlog", "void *, Text, Text, void *");
const storeClose = declare("store_close", "void *");
const optionsSubscribe = declare("consumer_options_subscribe", "void *, Text, void *");
const optionsSet = declare("consumer_options_set", "void *, Text, Text");
const pushStart = declare(
  "push_consumer_start",
  "void *, Text, void *, Listener *, void *, size_t, size_t, _Out_ void **",
);
const pushClose = declare("push_consumer_close", "void *");
const abiCheck = lib.func("int32 cairn_abi_check(uint32)");
const batchGet = lib.func("int32 cairn_batch_get(void *, size_t, void *)");
const optionsNew = lib.func("void *cairn_consumer_options_new()");
const optionsFree = lib.func("void cairn_consumer_options_free(void *)");
const pushFree = lib.func("void cairn_push_consumer_free(void *)");
const storeFree = lib.func("void cairn_store_free(void *)");

function text(string) {
  const data = Buffer.from(string);
  return { data, length: data.length };
}

// Lets a call fill a struct, and returns its fields.
function read(type, fill) {
  const memory = Buffer.alloc(koffi.sizeof(type));
  structInit(memory, memory.length);
  fill(memory);
  return koffi.decode(memory, type);
}

function appendJob(store, topic, body) {
  const message = Buffer.alloc(koffi.sizeof("Message"));
  // The message has only the addresses of these buffers. This property keeps them alive.
  message.texts = [text(topic), text(body)];
  messageInit(message, message.length, ...message.texts);
  storeAppend(store, message, null);
}

// The work. Bob's server is busy at first, and Eve's always is.
function send(to, attempt) {
  if (to === "eve" || (to === "bob" && attempt === 1)) throw new Error("busy");
}

// Catches every exception. Otherwise it would end the process, because no JavaScript calls this.
function onJob(batch) {
  let name = "a job";
  try {
    const job = read("View", (view) => check(batchGet(batch, 0, view)));
    const to = koffi.decode.string(job.body.data, job.body.length);
    const attempt = job.reconsume_times + 1;
    name = `${to}, attempt ${attempt}`;
    send(to, attempt);
    console.log(`${name}: sent`);
    return SUCCESS;
  } catch (error) {
    console.log(`${name}: ${error.message}`);
    return RETRY_LATER;
  }
}

if (process.argv.length !== 3) throw new Error("usage: node jobs.js DIRECTORY");
if (abiCheck(ABI_VERSION) !== 0) throw new Error(`the library lacks ABI version ${ABI_VERSION}`);
const [topic, group] = ["mails", "senders"];
const out = [null];
storeOpen(text(process.argv[2]), text("preset=jobs"), out);
const [store] = out;
for (const to of ["ada", "bob", "eve"]) appendJob(store, topic, to);
await storeFlush.async(store); // the jobs now survive a power failure

const options = optionsNew();
optionsSubscribe(options, text(topic), null);
optionsSet(options, text("retry_delays"), text("100ms,200ms"));
optionsSet(options, text("max_reconsume_times"), text("2"));
const listener = koffi.register(onJob, "Listener *");
pushStart(store, text(group), options, listener, null, 1, 1, out); // 1 thread, 1 job in a call
const [push] = out;
optionsFree(options);

let jobs;
do {
  await sleep(100); // the listener runs only while the event loop does
  jobs = read("Backlog", (counts) => storeBacklog(store, text(group), text(topic), counts));
} while (jobs.ready + jobs.running + jobs.scheduled > 0);
console.log(`${jobs.dead} dead`);

// Closing waits for the listener, which needs the main thread. So close on another thread.
await pushClose.async(push);
pushFree(push);
koffi.unregister(listener);
await storeClose.async(store);
storeFree(store);
