# make PG_CONFIG=/usr/lib/postgresql/17/bin/pg_config install
MODULES = matriarch_commit_wait
PGFILEDESC = "matriarch_commit_wait - a cancelled or terminated commit keeps waiting for its synchronous standbys"

PG_CONFIG ?= pg_config
# No query calls this code, so JIT needs no bitcode of it, and the build needs no clang.
override with_llvm = no
PGXS := $(shell $(PG_CONFIG) --pgxs)
include $(PGXS)
