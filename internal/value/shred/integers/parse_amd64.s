//go:build !purego

#include "go_asm.h"
#include "textflag.h"

#define BROADCAST(value, x, y) \
	MOVQ         $value, AX \
	VMOVQ        AX, x      \
	VPBROADCASTQ x, y

// BEGINNING loads where a span begins, and stops unless a word can be read there. That is also so for a null.
#define BEGINNING(span, to) \
	MOVLQSX span, to \
	CMPQ    to, R9   \
	JA      done

// FOUR_WORDS loads four words into the lanes of y, whose lower half is x.
#define FOUR_WORDS(a, b, c, d, x, y) \
	VMOVQ       a, x        \
	VPINSRQ     $1, b, x, x \
	VMOVQ       c, X7       \
	VPINSRQ     $1, d, X7, X7 \
	VINSERTI128 $1, X7, y, y

// func parseAVX2(digits *int64, decimals *uint8, count int, texts *Texts, least uint8) int
TEXT ·parseAVX2(SB), NOSPLIT, $0-48
	MOVQ digits+0(FP), DI
	MOVQ decimals+8(FP), R10
	MOVQ texts+24(FP), BX
	MOVQ Texts_Text(BX), R8
	MOVQ Texts_Text+8(BX), R9
	SUBQ $8, R9
	MOVQ Texts_Spans(BX), SI
	MOVQ Texts_Stride(BX), DX
	SHLQ $3, DX
	LEAQ (DX)(DX*2), R11

	BROADCAST(0x3030303030303030, X8, Y8)   // '0'
	BROADCAST(0x1E1E1E1E1E1E1E1E, X9, Y9)   // '.' ^ '0'
	BROADCAST(0x0909090909090909, X10, Y10)
	BROADCAST(0x0101010101010101, X11, Y11)
	BROADCAST(8, X12, Y12)
	MOVBQZX      least+32(FP), AX
	VMOVQ        AX, X13
	VPBROADCASTQ X13, Y13
	VPXOR        Y14, Y14, Y14
	XORQ         CX, CX

step:
	BEGINNING((SI), AX)
	BEGINNING((SI)(DX*1), BX)
	BEGINNING((SI)(DX*2), R12)
	BEGINNING((SI)(R11*1), R13)
	FOUR_WORDS((R8)(AX*1), (R8)(BX*1), (R8)(R12*1), (R8)(R13*1), X0, Y0)
	FOUR_WORDS((SI), (SI)(DX*1), (SI)(DX*2), (SI)(R11*1), X1, Y1)

	// Y0 gets the values of the bytes. They are moved to the top of their lane, by Y1 bits. Y6 collects what is wrong.
	VPSLLQ   $32, Y1, Y2
	VPSUBQ   Y2, Y1, Y1
	VPSRLQ   $32, Y1, Y1
	VPCMPEQQ Y14, Y1, Y6
	VPCMPGTQ Y12, Y1, Y2
	VPOR     Y2, Y6, Y6
	VPSUBQ   Y1, Y12, Y1
	VPSLLQ   $3, Y1, Y1
	VPXOR    Y8, Y0, Y0
	VPSLLVQ  Y1, Y0, Y0

	// Y2 marks the point, and Y3 the zeros. All other bytes are digits.
	VPCMPEQB Y9, Y0, Y2
	VPCMPEQB Y14, Y0, Y3
	VPANDN   Y0, Y2, Y0
	VPSUBUSB Y10, Y0, Y4
	VPOR     Y4, Y6, Y6

	// The first byte is no point. If it is a zero, the second one is a point, or there is none.
	VPSLLVQ Y1, Y12, Y1 // a bit of the first byte
	VPAND   Y1, Y2, Y4
	VPOR    Y4, Y6, Y6
	VPAND   Y1, Y3, Y4
	VPSLLQ  $8, Y4, Y4
	VPANDN  Y4, Y2, Y4
	VPOR    Y4, Y6, Y6

	// There is at most one point, and it is not the last byte.
	VPAND    Y11, Y2, Y2
	VPCMPEQQ Y14, Y2, Y5 // there is none
	VPCMPEQQ Y4, Y4, Y4
	VPADDQ   Y4, Y2, Y4  // the bytes before the point
	VPAND    Y4, Y2, Y1
	VPOR     Y1, Y6, Y6
	VPSRLQ   $56, Y2, Y1
	VPOR     Y1, Y6, Y6

	// Y1 gets the number of decimals. It is least, or it is more and the last digit is no zero.
	VPANDN   Y11, Y4, Y1
	VPXOR    Y2, Y1, Y1
	VPSADBW  Y14, Y1, Y1
	VPCMPGTQ Y1, Y13, Y2
	VPOR     Y2, Y6, Y6
	VPCMPGTQ Y13, Y1, Y2
	VPSRLQ   $56, Y3, Y3
	VPAND    Y2, Y3, Y2
	VPOR     Y2, Y6, Y6
	VPTEST   Y6, Y6
	JNZ      done

	// The digits before the point move over it.
	VPANDN Y4, Y5, Y4
	VPAND  Y4, Y0, Y4
	VPXOR  Y4, Y0, Y0
	VPSLLQ $8, Y4, Y4
	VPOR   Y4, Y0, Y0

	// Neighbours are joined to numbers of two, four and eight digits.
	VPMADDUBSW   weights<>+0(SB), Y0, Y0
	VPMADDWD     weights<>+32(SB), Y0, Y0
	VPSRLQ       $32, Y0, Y2
	VPMULUDQ     weights<>+64(SB), Y0, Y0
	VPADDQ       Y2, Y0, Y0
	VMOVDQU      Y0, (DI)(CX*8)
	VEXTRACTI128 $1, Y1, X2
	VPACKUSDW    X2, X1, X1
	VPACKUSDW    X1, X1, X1
	VPACKUSWB    X1, X1, X1
	VMOVD        X1, (R10)(CX*1)

	LEAQ (SI)(DX*4), SI
	ADDQ $4, CX
	CMPQ CX, count+16(FP)
	JB   step

done:
	MOVQ CX, ret+40(FP)
	VZEROUPPER
	RET

#define WEIGHTS(at, word) \
	DATA weights<>+at(SB)/8, $word      \
	DATA weights<>+(at+8)(SB)/8, $word  \
	DATA weights<>+(at+16)(SB)/8, $word \
	DATA weights<>+(at+24)(SB)/8, $word

WEIGHTS(0, 0x010A010A010A010A)
WEIGHTS(32, 0x0001006400010064)
WEIGHTS(64, 10000)
GLOBL weights<>(SB), RODATA|NOPTR, $96
