"""Groth16 verification over BN254, with points compressed in the format of arkworks."""

from typing import Any

from py_ecc.fields import optimized_bn128_FQ as FQ
from py_ecc.fields import optimized_bn128_FQ2 as FQ2
from py_ecc.fields import optimized_bn128_FQ12 as FQ12
from py_ecc.optimized_bn128 import optimized_curve as curve
from py_ecc.optimized_bn128.optimized_pairing import final_exponentiate, pairing

from .codec import Reader, u64
from .errors import CodecError, ensure

_P = curve.field_modulus


def _read_x(reader: Reader, count: int) -> tuple[list[int], bool]:
    """Returns the parts of x, and whether y is the larger of the two roots."""
    parts = [int.from_bytes(reader.read(32), "little") for _ in range(count)]
    is_larger, parts[-1] = divmod(parts[-1], 2**255)
    if max(parts) >= _P:  # The flag of the identity is above the modulus too.
        raise CodecError("invalid point of BN254")
    return parts, bool(is_larger)


def _read_g1(reader: Reader) -> Any:
    (x,), is_larger = _read_x(reader, 1)
    y = pow(x**3 + 3, (_P + 1) // 4, _P)
    point = FQ(x), FQ(y if (y > _P - y) == is_larger else -y), FQ.one()
    if not curve.is_on_curve(point, curve.b):
        raise CodecError("invalid point of BN254")
    return point


def _read_g2(reader: Reader) -> Any:
    parts, is_larger = _read_x(reader, 2)
    x, one = FQ2(parts), FQ2.one()
    # Square root for a modulus of 3 mod 4: algorithm 9 of Adj and Rodríguez-Henríquez.
    square = x**3 + curve.b2
    power = square ** ((_P - 3) // 4)
    alpha = power * power * square
    y = (FQ2([0, 1]) if alpha == -one else (alpha + one) ** ((_P - 1) // 2)) * power * square
    leading = int(y.coeffs[1]) or int(y.coeffs[0])
    point = x, y if (leading > _P - leading) == is_larger else -y, one
    if not curve.is_on_curve(point, curve.b2) or not curve.is_inf(curve.multiply(point, curve.curve_order)):
        raise CodecError("invalid point of BN254")
    return point


def verify_groth16(key: bytes, proof: bytes, inputs: list[int]) -> bool:
    """Reports whether a proof of 128 bytes is valid for a verifying key and public inputs."""
    reader = Reader(key)
    alpha, beta, gamma, delta = _read_g1(reader), _read_g2(reader), _read_g2(reader), _read_g2(reader)
    count, total = u64.read(reader), _read_g1(reader)
    for number in inputs:
        total = curve.add(total, curve.multiply(_read_g1(reader), number))
    fits = count == len(inputs) + 1 and reader.is_empty
    ensure(fits, "invalid_verifying_key", f"the verifying key does not have {len(inputs)} inputs")
    # Points with the same x are equal or opposite.
    ensure(
        delta[0] not in (gamma[0], curve.G2[0]),
        "invalid_verifying_key",
        "the verifying key has no phase-2 contribution",
    )

    reader = Reader(proof)
    a, b, c = _read_g1(reader), _read_g2(reader), _read_g1(reader)
    product = FQ12.one()
    for g1, g2 in (curve.neg(a), b), (alpha, beta), (total, gamma), (c, delta):
        product *= pairing(g2, g1, final_exponentiate=False)
    return final_exponentiate(product) == FQ12.one()
