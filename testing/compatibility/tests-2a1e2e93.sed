# The current paths of the hidden items that the tests of commit 2a1e2e93 use. These items are no public API.
s/__channel::(\{decode_message, encode_message\})/__internal::encoding::\1/
s/__channel::method_id/__internal::encoding::method_id/
s/__channel::schema_lock/__internal::encoding::schema_lock/
s/__channel::gateway::BrowserPolicy/__internal::gateway::BrowserPolicy/
# The page of the book that a test compares with its results.
s|book/src/evolution.md|book/src/reference/schema-changes.md|
