//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// func copyVectors(dst []byte, ends []int32, text []byte, bounds *int32, stride, gap int) (count int, hasNull bool)
//
// DX is the length of dst, and CX counts the texts. AX is where one begins, and BX its length.
TEXT ·copyVectors(SB), NOSPLIT, $0-105
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), DX
	MOVQ dst_cap+16(FP), R10
	MOVQ ends_base+24(FP), R8
	MOVQ text_base+48(FP), SI
	MOVQ text_cap+64(FP), R11
	MOVQ bounds+72(FP), R9
	MOVQ stride+80(FP), R13
	MOVQ gap+88(FP), R12
	SUBQ $const_Slack, R10
	SUBQ $const_Slack, R11
	XORQ CX, CX
	MOVB $0, hasNull+104(FP)

text:
	MOVL       0(R9), AX
	MOVL       4(R9), BX
	CMPQ       BX, R11
	JA         done
	SUBQ       AX, BX
	JB         null
	LEAQ       (DX)(R12*1), R14
	LEAQ       (R14)(BX*1), R15
	CMPQ       R15, R10
	JA         done
	MOVL       BX, (DI)(DX*1)    // without a gap, the text overwrites it
	MOVQ       R15, DX
	PREFETCHT1 2048(DI)(DX*1)

vector:
	VMOVDQU (SI)(AX*1), Y0
	VMOVDQU Y0, (DI)(R14*1)
	ADDQ    $32, AX
	ADDQ    $32, R14
	CMPQ    R14, DX
	JB      vector

next:
	MOVL       DX, (R8)(CX*4)
	PREFETCHT1 1024(R8)(CX*4)
	LEAQ       (R9)(R13*4), R9
	INCQ       CX
	CMPQ       CX, ends_len+32(FP)
	JB         text

done:
	MOVQ CX, count+96(FP)
	VZEROUPPER
	RET

null:
	CMPL AX, $-1
	JNE  done
	MOVB $1, hasNull+104(FP)
	JMP  next
