# The page of the book that a test compares with its results.
s|book/src/evolution.md|book/src/reference/schema-changes.md|
