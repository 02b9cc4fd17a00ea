// RocksDB's CRC32C, with hardware instructions if the CPU has them.
//
// On x86-64, RocksDB selects them only at compile time, so a portable build computes the checksums of
// its write-ahead log with lookup tables. The store's tests verify them with another implementation.

#include "util/crc32c.cc"

#ifdef __x86_64__
#include <nmmintrin.h>

namespace ROCKSDB_NAMESPACE::crc32c {

__attribute__((target("sse4.2")))
static uint32_t ExtendSse42(uint32_t crc, const char* data, size_t size) {
  crc = ~crc;
  for (; size >= 8; data += 8, size -= 8) {
    crc = static_cast<uint32_t>(_mm_crc32_u64(crc, DecodeFixed64(data)));
  }
  for (; size > 0; ++data, --size) {
    crc = _mm_crc32_u8(crc, static_cast<uint8_t>(*data));
  }
  return ~crc;
}

// Runs after the initializer of `ChosenExtend`, which is earlier in this translation unit.
[[maybe_unused]] static const bool has_sse42 = [] {
  __builtin_cpu_init();
  const bool is_supported = __builtin_cpu_supports("sse4.2");
  if (is_supported) ChosenExtend = ExtendSse42;
  return is_supported;
}();

}  // namespace ROCKSDB_NAMESPACE::crc32c
#endif
