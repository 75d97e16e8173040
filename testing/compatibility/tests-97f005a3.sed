# The tests use the dependencies of the tree.
s/lz4_flex::compress_prepend_size/lz4_flex::block::compress_prepend_size/
