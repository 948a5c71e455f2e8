//go:build !purego

#include "textflag.h"

// LOW_HALVES loads the lower halves of eight numbers into Y0, in the order 0 1 4 5 2 3 6 7.
#define LOW_HALVES \
	VMOVDQU (SI), Y0 \
	VSHUFPS $0x88, 32(SI), Y0, Y0

// NEXT repeats a step for the next eight numbers, if there are any.
#define NEXT(step) \
	PREFETCHT1 4096(SI) \
	ADDQ       $64, SI  \
	SUBQ       $8, CX   \
	JNZ        step

// func unionAVX2(numbers *int64, count int) uint64
TEXT ·unionAVX2(SB), NOSPLIT, $0-24
	MOVQ  numbers+0(FP), SI
	MOVQ  count+8(FP), CX
	VPXOR Y2, Y2, Y2
	VPXOR Y7, Y7, Y7

step:
	VMOVDQU  (SI), Y0
	VMOVDQU  32(SI), Y1
	VPCMPGTQ Y0, Y7, Y3
	VPCMPGTQ Y1, Y7, Y4
	VPXOR    Y0, Y3, Y0
	VPXOR    Y1, Y4, Y1
	VPOR     Y0, Y1, Y0
	VPOR     Y0, Y2, Y2
	NEXT(step)

	VEXTRACTI128 $1, Y2, X0
	VPOR         X0, X2, X2
	VPSRLDQ      $8, X2, X0
	VPOR         X0, X2, X2
	VMOVQ        X2, ret+16(FP)
	VZEROUPPER
	RET

// func packAVX2(room *byte, numbers *int64, count, width int)
TEXT ·packAVX2(SB), NOSPLIT, $0-32
	MOVQ room+0(FP), DI
	MOVQ numbers+8(FP), SI
	MOVQ count+16(FP), CX
	MOVQ width+24(FP), DX

step:
	LOW_HALVES
	VPERMQ       $0xD8, Y0, Y0
	CMPQ         DX, $2
	JA           four
	VEXTRACTI128 $1, Y0, X1
	VPACKSSDW    X1, X0, X0
	JE           two
	VPACKSSWB    X0, X0, X0
	VMOVQ        X0, (DI)
	JMP          next

two:
	VMOVDQU X0, (DI)
	JMP     next

four:
	VMOVDQU Y0, (DI)

next:
	LEAQ (DI)(DX*8), DI
	NEXT(step)
	VZEROUPPER
	RET

// COUNT_ABOVE adds 1 to each lane of Y2 in which Y0 is above a bound.
#define COUNT_ABOVE(bound) \
	VPCMPGTD bound, Y0, Y1 \
	VPSUBD   Y1, Y2, Y2

// func countAVX2(numbers *int64, count int, bounds *[4]int32) (above, negative uint32)
TEXT ·countAVX2(SB), NOSPLIT, $0-32
	MOVQ         numbers+0(FP), SI
	MOVQ         count+8(FP), CX
	MOVQ         bounds+16(FP), AX
	VPBROADCASTD 0(AX), Y4
	VPBROADCASTD 4(AX), Y5
	VPBROADCASTD 8(AX), Y6
	VPBROADCASTD 12(AX), Y7
	VPXOR        Y2, Y2, Y2
	VPXOR        Y3, Y3, Y3

step:
	LOW_HALVES
	VPSRLD  $31, Y0, Y1
	VPADDD  Y1, Y3, Y3
	VPABSD  Y0, Y0
	COUNT_ABOVE(Y4)
	COUNT_ABOVE(Y5)
	COUNT_ABOVE(Y6)
	COUNT_ABOVE(Y7)
	NEXT(step)

	VPHADDD      Y3, Y2, Y2
	VPHADDD      Y2, Y2, Y2
	VEXTRACTI128 $1, Y2, X0
	VPADDD       X0, X2, X2
	VMOVQ        X2, AX
	MOVL         AX, above+24(FP)
	SHRQ         $32, AX
	MOVL         AX, negative+28(FP)
	VZEROUPPER
	RET
