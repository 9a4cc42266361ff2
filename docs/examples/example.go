// This program stores a user over HTTP, patches the user under a condition, and finds the user with a query.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"time"
)

const api = "http://localhost:8080/api/v1"

var client = &http.Client{Timeout: 30 * time.Second}

type object = map[string]any

type item struct {
	Key      string
	Value    struct{ Age int }
	Revision int64
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func call(method, path string, body any, headers map[string]string, result any) {
	data, err := json.Marshal(body)
	check(err)
	request, err := http.NewRequest(method, api+path, bytes.NewReader(data))
	check(err)
	request.Header.Set("Content-Type", "application/json")
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	response, err := client.Do(request)
	check(err)
	defer response.Body.Close()
	data, err = io.ReadAll(response.Body)
	check(err)
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s", data)
	}
	check(json.Unmarshal(data, result))
}

func main() {
	path := "/kv/" + url.PathEscape("user:Ann Lee")
	var written item
	call("PUT", path, object{"value": object{"name": "Ann", "age": 30}}, nil, &written)
	call("PATCH", path, object{"age": 31}, map[string]string{
		"Content-Type": "application/merge-patch+json",
		"If-Match":     fmt.Sprintf(`"%d"`, written.Revision),
	}, &written)
	var page struct{ Items []item }
	call("POST", "/query", object{"prefix": "user:", "filter": object{"age": object{"$gt": 30}}}, nil, &page)
	for _, found := range page.Items {
		fmt.Println(found.Key, found.Value.Age, found.Revision)
	}
}
