//go:build !purego

#include "go_asm.h"
#include "textflag.h"

#define sliceLength 8

// By the lower and the upper half of a byte, the place of its highest bit. Then the powers of two.
DATA codeTables<>+0(SB)/8, $0x0202020201010000
DATA codeTables<>+8(SB)/8, $0x0303030303030303
DATA codeTables<>+16(SB)/8, $0x0606060605050400
DATA codeTables<>+24(SB)/8, $0x0707070707070707
DATA codeTables<>+32(SB)/8, $0x8040201008040201
DATA codeTables<>+40(SB)/8, $0
GLOBL codeTables<>(SB), RODATA|NOPTR, $48

// KEEP stores a vector that repeats a word in the frame.
#define KEEP(word, at) \
	MOVQ         $word, AX \
	VMOVQ        AX, X0    \
	VPBROADCASTQ X0, Y0    \
	VMOVDQU      Y0, at(SP)

// LOOK_UP applies the next shuffle. It gives 0 for the literals of earlier ones, which have become negative.
#define LOOK_UP(shuffle) \
	VPSUBB  128(SP), Y0, Y0 \
	VPSHUFB Y0, shuffle, Y2 \
	VPXOR   Y2, Y1, Y1

// WRITE adds the codes of eight literals to the bits in BX, of which there are CX.
#define WRITE(n) \
	SHLXQ CX, (8*n)(SP), AX \
	ADDQ  (32+8*n)(SP), CX  \
	ORQ   AX, BX            \
	MOVQ  BX, (DI)          \
	ANDNL CX, R9, AX        \
	ANDL  R9, CX            \
	SHRXQ AX, BX, BX        \
	SHRL  $3, AX            \
	ADDQ  AX, DI

// func addCodesInVectors(w *bitWriter, literals []byte, shuffles *[128]byte) (isKnown bool)
//
// Neighbouring codes are joined three times, until a word has eight. Y3 has the least entries that were looked up, and R10 is
// not 0 once a literal was not ASCII.
TEXT ·addCodesInVectors(SB), NOSPLIT, $224-41
	KEEP(0x0F0F0F0F0F0F0F0F, 64)
	KEEP(0x0100010001000100, 96)
	KEEP(0x1010101010101010, 128)
	KEEP(0x0101010101010101, 160)
	KEEP(0, 192)
	VBROADCASTI128 codeTables<>+0(SB), Y5
	VBROADCASTI128 codeTables<>+16(SB), Y6
	VBROADCASTI128 codeTables<>+32(SB), Y7
	MOVQ           shuffles+32(FP), AX
	VBROADCASTI128 0(AX), Y8
	VBROADCASTI128 16(AX), Y9
	VBROADCASTI128 32(AX), Y10
	VBROADCASTI128 48(AX), Y11
	VBROADCASTI128 64(AX), Y12
	VBROADCASTI128 80(AX), Y13
	VBROADCASTI128 96(AX), Y14
	VBROADCASTI128 112(AX), Y15
	VPCMPEQB       Y3, Y3, Y3
	MOVQ           w+0(FP), R8
	MOVQ           bitWriter_bytes(R8), DI
	ADDQ           (bitWriter_bytes+sliceLength)(R8), DI
	MOVQ           literals_base+8(FP), SI
	MOVQ           literals_len+16(FP), DX
	MOVL           $7, R9
	XORL           BX, BX
	XORL           CX, CX
	XORL           R10, R10
	JMP            test

vector:
	VMOVDQU   (SI)(DX*1), Y0
	VPMOVMSKB Y0, AX
	ORL       AX, R10
	VPSHUFB   Y0, Y8, Y1
	LOOK_UP(Y9)
	LOOK_UP(Y10)
	LOOK_UP(Y11)
	LOOK_UP(Y12)
	LOOK_UP(Y13)
	LOOK_UP(Y14)
	LOOK_UP(Y15)
	VPMINUB   Y1, Y3, Y3

	// Y0 gets the lengths, Y2 their powers of two, and Y1 the codes.
	VPSRLW  $4, Y1, Y0
	VPAND   64(SP), Y0, Y0
	VPSHUFB Y0, Y6, Y0
	VPSHUFB Y1, Y5, Y2
	VPMAXUB Y2, Y0, Y0
	VPSHUFB Y0, Y7, Y2
	VPXOR   Y2, Y1, Y1

	// The earlier one of two is shifted by the length of the later one.
	VPSRLW     $8, Y2, Y2
	VPOR       96(SP), Y2, Y2
	VPMADDUBSW Y1, Y2, Y1
	VPMADDUBSW 160(SP), Y0, Y2
	VPSRLD     $16, Y2, Y2
	VPBLENDW   $0xAA, 192(SP), Y1, Y4
	VPSLLVD    Y2, Y4, Y4
	VPSRLD     $16, Y1, Y1
	VPOR       Y4, Y1, Y1
	VPSRLQ     $32, Y0, Y2
	VPSADBW    192(SP), Y2, Y2
	VPBLENDD   $0xAA, 192(SP), Y1, Y4
	VPSLLVQ    Y2, Y4, Y4
	VPSRLQ     $32, Y1, Y1
	VPOR       Y4, Y1, Y1
	VPSADBW    192(SP), Y0, Y0
	VMOVDQU    Y1, 0(SP)
	VMOVDQU    Y0, 32(SP)
	WRITE(3)
	WRITE(2)
	WRITE(1)
	WRITE(0)

test:
	SUBQ $32, DX
	JGE  vector

	SUBQ      bitWriter_bytes(R8), DI
	MOVQ      DI, (bitWriter_bytes+sliceLength)(R8)
	MOVQ      BX, bitWriter_bits(R8)
	MOVB      CX, bitWriter_count(R8)
	VPCMPEQB  192(SP), Y3, Y3
	VPMOVMSKB Y3, AX
	ORL       R10, AX
	SETEQ     isKnown+40(FP)
	VZEROUPPER
	RET
