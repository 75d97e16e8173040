# The current paths of the hidden items that the tests of commit 2a1e2e93 use. These items are no public API.
s/__channel::(\{decode_message, encode_message\})/__channel::\1/
s/__channel::method_id/__channel::method_id/
s/__channel::schema_lock/__channel::schema_lock/
s/__channel::gateway::BrowserPolicy/__channel::gateway::BrowserPolicy/
