// A job queue in Go: appends three jobs, and works until each is done or dead.
//
//	go run . DIRECTORY
package main

// #cgo pkg-config: cairnlog
// #include <cairnlog.h>
import "C"

import (
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"unsafe"
)

const topic, group = "mails", "senders"

// must ends the program if a call failed.
func must(status C.cairn_status, failure **C.cairn_error) {
	if status != C.CAIRN_STATUS_OK {
		log.Fatal(C.GoString(C.cairn_error_message(*failure)))
	}
}

// str lends a string to C, without a copy. As an argument of a call, it needs no pinning.
func str(text string) C.cairn_str {
	data := unsafe.Pointer(unsafe.StringData(text))
	return C.cairn_str{data: (*C.char)(data), length: C.size_t(len(text))}
}

func appendJob(store *C.cairn_store, topic string, body []byte) {
	var failure *C.cairn_error
	name := str(topic)
	data := (*C.uint8_t)(unsafe.SliceData(body))
	content := C.cairn_bytes{data: data, length: C.size_t(len(body))}

	// C gets a pointer to the message, so each Go pointer inside the message must be pinned.
	var pinner runtime.Pinner
	defer pinner.Unpin()
	pinner.Pin(name.data)
	pinner.Pin(content.data)

	var message C.cairn_message
	must(C.cairn_message_init(&message, C.sizeof_cairn_message, name, content, &failure), &failure)
	must(C.cairn_store_append(store, &message, nil, &failure), &failure)
}

// send is the work. Bob's server is busy at first, and Eve's always is.
func send(to string, attempt int) error {
	if to == "eve" || (to == "bob" && attempt == 1) {
		return errors.New("busy")
	}
	return nil
}

// workOnce waits up to 100 ms for a job, and acknowledges or retries it.
func workOnce(worker *C.cairn_consumer) {
	var failure *C.cairn_error
	var batch *C.cairn_batch
	must(C.cairn_consumer_poll(worker, 1, 100, &batch, &failure), &failure)
	defer C.cairn_batch_free(batch)
	if C.cairn_batch_len(batch) == 0 {
		return
	}
	var job C.cairn_message_view
	must(C.cairn_struct_init(unsafe.Pointer(&job), C.sizeof_cairn_message_view, &failure), &failure)
	status := C.cairn_batch_get(batch, 0, &job)
	if status == C.CAIRN_STATUS_CORRUPTION {
		// Only this job fails, because its body cannot be decompressed.
		must(C.cairn_delivery_retry_later(worker, batch, 0, nil, &failure), &failure)
		return
	}
	must(status, &failure)
	// This copies the body, which is valid only until the batch is freed.
	to := string(unsafe.Slice((*byte)(job.body.data), job.body.length))
	attempt := int(job.reconsume_times) + 1
	if err := send(to, attempt); err != nil {
		fmt.Printf("%s, attempt %d: %v\n", to, attempt, err)
		must(C.cairn_delivery_retry_later(worker, batch, 0, nil, &failure), &failure)
	} else {
		fmt.Printf("%s, attempt %d: sent\n", to, attempt)
		must(C.cairn_delivery_acknowledge(worker, batch, 0, nil, &failure), &failure)
	}
}

func join(store *C.cairn_store) (worker *C.cairn_consumer) {
	var failure *C.cairn_error
	options := C.cairn_consumer_options_new()
	defer C.cairn_consumer_options_free(options)
	must(C.cairn_consumer_options_subscribe(options, str(topic), nil, &failure), &failure)
	set := func(name, value string) {
		must(C.cairn_consumer_options_set(options, str(name), str(value), &failure), &failure)
	}
	set("retry_delays", "100ms,200ms")
	set("max_reconsume_times", "2")
	must(C.cairn_consumer_open(store, str(group), options, &worker, &failure), &failure)
	return worker
}

func backlog(store *C.cairn_store) (jobs C.cairn_backlog) {
	var failure *C.cairn_error
	must(C.cairn_struct_init(unsafe.Pointer(&jobs), C.sizeof_cairn_backlog, &failure), &failure)
	must(C.cairn_store_backlog(store, str(group), str(topic), &jobs, &failure), &failure)
	return jobs
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: go run . DIRECTORY")
	}
	if C.cairn_abi_check(C.CAIRN_ABI_VERSION) != C.CAIRN_STATUS_OK {
		log.Fatalf("the library has ABI version %d, which does not fit", C.cairn_abi_version())
	}
	var failure *C.cairn_error
	var store *C.cairn_store
	must(C.cairn_store_open_with(str(os.Args[1]), str("preset=jobs"), &store, &failure), &failure)
	for _, to := range []string{"ada", "bob", "eve"} {
		appendJob(store, topic, []byte(to))
	}
	must(C.cairn_store_flush(store, &failure), &failure) // the jobs now survive a power failure

	worker := join(store)
	jobs := backlog(store)
	for ; jobs.ready+jobs.running+jobs.scheduled > 0; jobs = backlog(store) {
		workOnce(worker)
	}
	fmt.Printf("%d dead\n", jobs.dead)
	C.cairn_consumer_free(worker)
	must(C.cairn_store_close(store, &failure), &failure)
	C.cairn_store_free(store)
}
