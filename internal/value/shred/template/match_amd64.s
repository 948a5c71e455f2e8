//go:build !purego

#include "textflag.h"

#define SPLAT(c, x, y) \
	MOVL         c, AX \
	VMOVD        AX, x \
	VPBROADCASTB x, y

// func matchAVX2(steps *step, text *byte, rows *Span, count int, leaves *Span) (matched int, highBits uint32)
//
// SI is the text, BX the place in it, and DX the end of the row. A load begins at most at DX+33.
TEXT ·matchAVX2(SB), NOSPLIT, $0-52
	MOVQ text+8(FP), SI
	MOVQ rows+16(FP), R9
	MOVQ leaves+32(FP), DI
	XORQ R10, R10
	SPLAT($0x22, X8, Y8)   // "
	SPLAT($0x5C, X9, Y9)   // backslash
	SPLAT($0x1F, X10, Y10) // the last control character
	SPLAT($0x2C, X11, Y11) // ,
	SPLAT($0x7D, X12, Y12) // }
	SPLAT($0x20, X13, Y13) // space
	VPXOR Y7, Y7, Y7       // all bytes of strings together

row:
	MOVL 0(R9)(R10*8), BX
	MOVL 4(R9)(R10*8), DX
	MOVQ steps+0(FP), R8
	SUBQ $48, R8

step:
	ADDQ      $48, R8
	CMPQ      BX, DX
	JA        done
	PREFETCHT0 2048(SI)(BX*1)
	VMOVDQU   (SI)(BX*1), Y0
	VPCMPEQB  (R8), Y0, Y0
	VPMOVMSKB Y0, AX
	ORL       32(R8), AX
	INCL      AX
	JNZ       done
	ADDL      36(R8), BX
	MOVL      40(R8), CX
	CMPL      CX, $1
	JA        other
	JE        word
	CMPB      (SI)(BX*1), $0x22
	JNE       null
	INCQ      BX
	MOVL      BX, 0(DI)

string:
	VMOVDQU   (SI)(BX*1), Y0
	VPOR      Y0, Y7, Y7
	VPCMPEQB  Y0, Y8, Y1
	VPCMPEQB  Y0, Y9, Y2
	VPMINUB   Y0, Y10, Y3
	VPCMPEQB  Y0, Y3, Y3
	VPOR      Y1, Y2, Y1
	VPOR      Y1, Y3, Y1
	VPMOVMSKB Y1, AX
	TZCNTL    AX, AX
	JCS       long
	ADDQ      AX, BX
	CMPB      (SI)(BX*1), $0x22
	JNE       done
	MOVL      BX, 4(DI)
	ADDQ      $8, DI
	INCQ      BX
	JMP       step

long:
	ADDQ $32, BX
	CMPQ BX, DX
	JB   string
	JMP  done

word:
	CMPL      (SI)(BX*1), $0x6C6C756E
	JE        null
	VMOVDQU   (SI)(BX*1), Y0
	VPCMPEQB  Y0, Y11, Y1
	VPCMPEQB  Y0, Y12, Y2
	VPMINUB   Y0, Y13, Y3
	VPCMPEQB  Y0, Y3, Y3
	VPOR      Y1, Y2, Y1
	VPOR      Y1, Y3, Y1
	VPMOVMSKB Y1, AX
	TZCNTL    AX, AX
	JCS       done
	MOVL      BX, 0(DI)
	ADDQ      AX, BX
	MOVL      BX, 4(DI)
	ADDQ      $8, DI
	JMP       step

null:
	CMPL (SI)(BX*1), $0x6C6C756E
	JNE  done
	MOVL $-1, 0(DI)
	MOVL $0, 4(DI)
	ADDQ $8, DI
	ADDQ $4, BX
	JMP  step

other:
	CMPL CX, $2
	JNE  step
	CMPQ BX, DX
	JNE  done
	INCQ R10
	CMPQ R10, count+24(FP)
	JB   row

done:
	VPMOVMSKB Y7, AX
	MOVQ      R10, matched+40(FP)
	MOVL      AX, highBits+48(FP)
	VZEROUPPER
	RET
